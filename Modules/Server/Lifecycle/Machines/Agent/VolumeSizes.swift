import BorealisSystem
import Foundation

/// The disk space that each volume takes on this machine, from which the leader chooses one to move.
final class VolumeSizes: Sendable {
  /// The number of volumes in a report, which is sent twice a second.
  static let reportedMax: Int = 16

  private let folder: String
  private let sizes: Guarded<[String: UInt64]> = Guarded([:])

  /// Measures all volumes of a folder; blocks.
  init(in folder: String) {
    self.folder = folder
    for name in Files.names(in: folder) { measure(name) }
  }

  var largest: [String: UInt64] {
    let sorted = sizes.withLock { $0 }.sorted { ($0.value, $0.key) > ($1.value, $1.key) }
    return Dictionary(uniqueKeysWithValues: sorted.prefix(Self.reportedMax).map { ($0.key, $0.value) })
  }
  /// Measures a volume again, or forgets one that has been deleted; blocks.
  func measure(_ name: String) {
    let bytes: UInt64? = Self.bytes(at: "\(folder)/\(name)")
    sizes.withLock { $0[name] = bytes }
  }

  private static func bytes(at path: String) -> UInt64? {
    var status = stat()
    guard lstat(path, &status) == 0 else { return nil }
    let names: [String] = status.st_mode & S_IFMT == S_IFDIR ? Files.names(in: path) : []
    return names.reduce(UInt64(clamping: status.st_blocks) * 512) { $0 + (bytes(at: "\(path)/\($1)") ?? 0) }
  }
}
