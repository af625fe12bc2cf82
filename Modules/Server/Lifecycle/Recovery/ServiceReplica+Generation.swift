import Borealis
import BorealisClusterDirectory
import BorealisSystem

// A rebuilt service cannot know the last version of its predecessor. The upper half of a version's sequence number is
// therefore the generation, so that every version of a rebuilt service sorts after those from before the rebuild.
extension ServiceReplica {
  /// The number of times that the service had been rebuilt when it wrote the replica.
  var generation: UInt32 { Self.generation(of: files) }
  /// Whether the replica's version lacks its generation.
  ///
  /// Migration: the replicas of a rebuilt service that releases up to 0.5.0 have numbered.
  var lacksGeneration: Bool { Self.generation(ofVersion: version) < generation }

  /// Returns the generation that a version shows, which is at most that of its replica.
  static func generation(ofVersion version: String) -> UInt32 { UInt32(version.prefix(8), radix: 16) ?? 0 }
  private static func generation(of files: [String: String]) -> UInt32 {
    let identity: ServiceIdentity? = files["service.json"].flatMap { try? StoredJSON.decode($0, at: "service.json") }
    return identity?.generation ?? 0
  }

  /// Makes a replica whose version follows `last`, and all versions of earlier generations.
  init(files: [String: String], after last: String) {
    let first: UInt64 = UInt64(Self.generation(of: files)) << 32
    let number: UInt64 = max(UInt64(last.prefix(16), radix: 16) ?? 0, first) + 1
    self.init(version: "\(hexadecimal(number, digits: 16))-\(randomName())", files: files)
  }
}
