import Borealis
import BorealisEncryption
import BorealisSystem
import Foundation

/// The backup destinations and keys that a Swift program has given to one cluster directory.
///
/// `cluster.json` holds only their names, which other clusters of the process may use for other objects. They are kept
/// after the cluster has stopped, so that the program can restore from its directory.
package struct ProgramObjects: Sendable {
  package var backup: BackupDestination?
  /// The destinations from which the cluster was restored.
  package var sources: [BackupDestination] = []
  package private(set) var keys: [String: any KeyProvider] = [:]
  /// Whether the cluster has been created, after which the removal of its directory releases the objects.
  package var isCreated = false
  /// The keyrings are not shared with other clusters, because a key rotation changes them.
  let keyrings = Guarded<[[String?]: Keyring]>([:])
  private static let all = Guarded<[String: ProgramObjects]>([:])

  /// Creates a set with the sources and keys of `former`.
  package init(keeping former: ProgramObjects? = nil) {
    sources = former?.sources ?? []
    keys = former?.keys ?? [:]
  }
  package mutating func add(_ providers: [any KeyProvider]) { for key in providers { keys[key.name] = key } }

  /// Returns the objects of a directory, or nil if this process has given it none.
  package static func of(_ directory: String?) -> ProgramObjects? {
    let known = all.withLock { $0 }
    return known.isEmpty ? nil : directory.flatMap { known[identity(of: $0)] }
  }
  /// Makes these the objects of a directory; blocks.
  package func assign(to directory: String) {
    let path = Self.identity(of: directory)
    Self.all.withLock { all in
      all = all.filter { !$0.value.isCreated || Files.exists($0.key) }
      all[path] = self
    }
  }
  /// Returns the destination to which clusters of this process back up under `name`, and throws if there are several.
  package static func destination(named name: String) throws(ControlError) -> BackupDestination? {
    let found = all.withLock { $0 }.values.compactMap(\.backup).filter { $0.location == name }
    guard let first = found.first else { return nil }
    if found.allSatisfy({ isSameValue($0.storedSink, first.storedSink) }) { return first }
    if found.allSatisfy(\.canBeOpenedByName) { return nil }
    throw ControlError(
      "several backup destinations of this process are named '\(first.address)'; pass the `BackupDestination` itself")
  }
  /// Returns the same path for all spellings of a directory and for its staging folder, even before they exist.
  private static func identity(of directory: String) -> String {
    let url = URL(fileURLWithPath: directory).standardizedFileURL
    let parent = url.deletingLastPathComponent().path
    if url.lastPathComponent == RestoreTarget.stagingName { return identity(of: parent) }
    if Files.exists(url.path) || parent.count >= url.path.count { return url.resolvingSymlinksInPath().path }
    return URL(fileURLWithPath: identity(of: parent)).appendingPathComponent(url.lastPathComponent).path
  }
}

extension BackupDestination {
  /// Whether a command that knows only the location reaches the same store.
  package var canBeOpenedByName: Bool {
    guard location.contains("://") else {
      return location.hasPrefix("/") && (unspooled.storedSink as? DirectoryBackupSink)?.path == location
    }
    let scheme = String(location.prefix { $0 != ":" })
    return scheme == "s3" || scheme.hasPrefix("s3+") || PluginRegistry.state.withLock { $0.sinks[scheme] != nil }
  }
}

/// Returns whether two values are certain to be interchangeable, although their type need not be `Equatable`.
///
/// Objects are compared by identity, and other values by their stored properties. Closures never match.
package func isSameValue(_ one: Any, _ other: Any) -> Bool {
  func isEqual<Value: Equatable>(_ value: Value) -> Bool { value == other as? Value }
  guard type(of: one) == type(of: other) else { return false }
  if type(of: one) is AnyClass { return one as AnyObject === other as AnyObject }
  if let value = one as? any Equatable { return isEqual(value) }
  let (left, right) = (Mirror(reflecting: one), Mirror(reflecting: other))
  guard left.displayStyle != nil, left.children.count == right.children.count else { return false }
  if left.displayStyle == .enum, left.children.isEmpty { return "\(one)" == "\(other)" }
  return zip(left.children, right.children).allSatisfy { $0.label == $1.label && isSameValue($0.value, $1.value) }
}
