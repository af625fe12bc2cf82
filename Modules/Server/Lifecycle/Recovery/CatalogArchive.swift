import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// The objects that API services keep in the folder `service` of a backup destination; all calls block.
///
///     catalogs/SERVICE/GENERATION-REVISION-TIME   a `CatalogCopy`; a new one is written before the old one is deleted
///     heartbeats/SERVICE/TIME                     an object that a running service replaces regularly
///     probes/MACHINE/TIME                         an object that the other machines look for before a service begins
struct CatalogArchive: Sendable {
  static let heartbeatSeconds = 20

  let place: BackupDestination

  /// Returns the object names of the catalog copies of one service, or of all for nil, with each service's newest last.
  func copies(of service: String? = nil) throws -> [String] {
    try names("catalogs/" + (service.map { $0 + "/" } ?? ""))
  }
  /// Returns the newest catalog copy of one service, or of every service for nil.
  func newestCopies(of service: String? = nil) throws -> [CatalogCopy] {
    let newest = Dictionary(try copies(of: service).map { (Files.parent(of: $0), $0) }) { $1 }
    return try newest.values.sorted().map { name in
      let text = String(decoding: try call { try await $0.read(name, nil) }, as: UTF8.self)
      return try StoredJSON.decode(
        text, at: "\(place.address)/\(name)", advice: "restore it from a copy", highestFormat: Catalog.highestFormat)
    }
  }
  /// Returns a prefix that sorts after the names of all copies with an earlier generation or revision.
  ///
  /// The generation is the number of times that the service was rebuilt from its backup.
  static func prefix(_ service: ServiceIdentity, revision: UInt64) -> String {
    "catalogs/\(service.id)/\(hexadecimal(UInt64(service.generation), digits: 8))-\(hexadecimal(revision, digits: 16))-"
  }

  func lastHeartbeat(of service: String) throws -> UInt64? {
    try names("heartbeats/\(service)/").last.flatMap { UInt64($0.suffix(16), radix: 16) }
  }
  func sendHeartbeat(of service: String) throws {
    try write([10], prefix: "heartbeats/\(service)/", replacing: names("heartbeats/\(service)/"))
  }

  /// Stores a new object, and deletes it after `body` has been called with its name.
  func withProbe<Value>(of machine: String, _ body: (_ name: String) -> Value) throws -> Value {
    let prefix: String = "probes/\(machine)/"
    let name: String = try write([10], prefix: prefix, replacing: names(prefix))
    // The next probe replaces one that cannot be deleted now.
    defer { try? call { try await $0.delete(name) } }
    return body(name)
  }
  func checkHasProbe(_ name: String) throws {
    guard try names("probes/").contains(name) else { throw ControlError("\(place.address) has no \(name)") }
  }

  /// Stores an object whose name ends with the current time, and then deletes the last three objects of `old`.
  ///
  /// `old` lists the objects that the new one replaces, oldest first. The limit of three bounds the number of requests
  /// on a destination that forbids deletions, where that list keeps growing.
  @discardableResult
  func write(_ bytes: [UInt8], prefix: String, replacing old: [String]) throws -> String {
    let name = prefix + hexadecimal(platform.wallClock, digits: 16)
    try call { sink in
      try await sink.write(name, bytes)
      // A failed deletion is ignored, because some destinations forbid deletions, and only the newest object is ever
      // read.
      for other in old.suffix(3) where other != name { try? await sink.delete(other) }
    }
    return name
  }
  private func names(_ prefix: String) throws -> [String] { try call { try await $0.listAll(prefix).map(\.name) } }

  private func call<Value: Sendable>(_ body: @escaping @Sendable (any BackupSink) async throws -> Value) throws -> Value
  {
    try platform.access(place, body)
  }
}

extension ServiceDirectory {
  func catalogArchive() throws -> CatalogArchive {
    CatalogArchive(place: try BackupDestination(saved: backupLocation(of: "service")))
  }
}
