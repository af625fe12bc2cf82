import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// The file `catalog.json` and its contents.
///
/// One file holds all resources, so that a request that changes several of them is atomic.
final class CatalogStore: Sendable {
  /// The size beyond which the file cannot grow by a request, because each change rewrites all of it.
  private static let bytesMax = 32 << 20

  private let path: String
  private let folder: SecretFolder
  private let catalog: Guarded<Catalog>
  /// Held during a change; readers never wait for the disk.
  private let isOpen = Guarded(true)

  /// Reads or creates the catalog; blocks.
  init(_ layout: ServiceDirectory) throws(LifecycleError) {
    let path = layout.path + "/catalog.json"
    folder = SecretFolder(layout.path)
    var found = Catalog()
    do {
      if let text = try folder.text(of: path, bytesMax: 1 << 30) {
        found = try StoredJSON.decode(text, at: path, advice: "restore it from a copy; the clusters are not affected")
      } else if Files.exists(path) || !Files.names(in: layout.path + "/clusters").isEmpty {
        throw ControlError("cannot read \(path), although the directory has clusters; restore that file")
      } else {
        try folder.write(Self.text(of: found), to: path)
      }
    } catch { throw LifecycleError(.unavailable, nil, "\(error)") }
    (self.path, catalog) = (path, Guarded(found))
  }
  private static func text(of catalog: Catalog) throws -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    return String(decoding: try encoder.encode(catalog), as: UTF8.self) + "\n"
  }

  var current: Catalog { catalog.withLock { $0 } }

  /// Applies `body` to the catalog, and returns when the result is durable; blocks.
  ///
  /// With `isLimited`, a change that adds more than a deletion does is refused if the catalog is full.
  func change<Value>(isLimited: Bool = false, _ body: (inout Catalog) throws -> Value) throws -> Value {
    try isOpen.withLock { isOpen in
      guard isOpen else { throw LifecycleError(.unavailable, nil, "The service has stopped, so nothing was changed.") }
      let before = current
      var after = before
      let value = try body(&after)
      guard after != before else { return value }
      let text = try Self.text(of: after)
      if isLimited, text.utf8.count > Self.bytesMax, try text.utf8.count > Self.text(of: before).utf8.count + 64 {
        throw LifecycleError(
          .quotaExceeded, nil,
          "The catalog has reached its limit of \(Self.bytesMax >> 20) MiB. Delete resources first.")
      }
      do { try folder.write(text, to: path) } catch {
        throw LifecycleError(.unavailable, nil, "The request could not be stored, so nothing was changed: \(error)")
      }
      catalog.withLock { [after] in $0 = after }
      return value
    }
  }
  /// Refuses all later changes; blocks.
  func close() { isOpen.withLock { $0 = false } }
}
