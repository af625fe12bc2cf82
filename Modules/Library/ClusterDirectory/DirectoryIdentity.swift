import BorealisSystem
import Foundation

/// The file `identity.json`, which tells the directory of a cluster from its copies.
///
/// A copy has the same `id` and `path` as its original. Each zone or node that is a symbolic link has the file too, so
/// that it leads to the directory that has used it last. Release 0.6.0 ignores the file. All calls block.
package struct DirectoryIdentity: Codable, Hashable, Sendable {
  private var format: Int = 1
  /// A random text, which stays the same when the directory moves.
  package var id: String = UUID().uuidString
  /// The path at which the directory was created or last started, without symbolic links.
  package var path: String
  /// What has taken the cluster's place, or nil if it may run.
  package var succession: Succession?
  /// The times of the successions that the operator has revoked, which the backup may still have.
  package var revoked: [UInt64]?

  /// Creates a new identity for a directory.
  package init(of directory: String) { path = Self.resolved(directory) }

  package static func resolved(_ path: String) -> String {
    URL(fileURLWithPath: path).standardizedFileURL.resolvingSymlinksInPath().path
  }
  /// Reads the file, and returns nil if it is absent or cannot be understood.
  package static func load(from directory: String) -> DirectoryIdentity? {
    let found = try? JSONDecoder().decode(Self.self, from: Data(Files.bytes(of: directory + "/identity.json")))
    return found?.format == 1 ? found : nil
  }
  /// Writes the file if it differs; durable on return.
  package func save(in directory: String) throws(SystemError) {
    guard Self.load(from: directory) != self else { return }
    try Files.write(StoredJSON.encode(self) + "\n", to: directory + "/identity.json", mode: 0o644)
  }
  /// Changes the file of a directory, which gets a new identity if it has none; durable on return.
  package static func change(in directory: String, _ change: (inout DirectoryIdentity) -> Void) throws(SystemError) {
    var identity: DirectoryIdentity = load(from: directory) ?? DirectoryIdentity(of: directory)
    change(&identity)
    try identity.save(in: directory)
  }

  /// Records that a directory is the original at its current path, there and in the zones that it links to.
  ///
  /// Failures are ignored, because a full or missing disk must not prevent a start. The next start tries again.
  package static func settle(in directory: String) {
    try? change(in: directory) { $0.path = resolved(directory) }
    guard let identity = load(from: directory) else { return }
    for link in links(in: directory) { try? identity.save(in: "\(directory)/\(link)") }
  }
  /// Returns the other directories that still are the cluster from which this one was copied.
  package static func originals(of directory: String) -> [String] {
    var found: [String] = []
    // The file in a zone may have been copied with it, so it counts only if the other directory uses the same zone.
    let shared: [DirectoryIdentity] = links(in: directory).compactMap { link in
      load(from: "\(directory)/\(link)").flatMap { isSameFile("\(directory)/\(link)", "\($0.path)/\(link)") ? $0 : nil }
    }
    for record in [load(from: directory)].compactMap(\.self) + shared {
      guard let other = load(from: record.path), other.id == record.id, other.path == record.path,
        !isSameFile(record.path, directory), !found.contains(record.path)
      else { continue }
      found.append(record.path)
    }
    return found
  }
  /// Returns the relative paths of the zones and the storage nodes in a directory.
  package static func storageFolders(in directory: String) -> [String] {
    Files.names(in: directory).filter { $0.hasPrefix("zone-") }.sorted().flatMap { zone in
      [zone] + Files.names(in: "\(directory)/\(zone)").filter { $0.hasPrefix("node-") }.sorted().map { "\(zone)/\($0)" }
    }
  }
  private static func links(in directory: String) -> [String] {
    storageFolders(in: directory).filter { Files.target(of: "\(directory)/\($0)") != nil }
  }
  /// Returns whether two paths lead to one existing file, through links or bind mounts.
  package static func isSameFile(_ first: String, _ second: String) -> Bool {
    var (a, b): (stat, stat) = (stat(), stat())
    return stat(first, &a) == 0 && stat(second, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino
  }
}

/// A record that something else has taken a cluster's place, which is kept in its directory and beside its backup.
package struct Succession: Codable, Hashable, Sendable {
  package enum Kind: String, Codable, Sendable, CaseIterable {
    /// A restore has replaced the cluster.
    case replaced
    /// A service has imported the cluster with its last commit.
    case moved
    /// A new cluster was salvaged from the cluster's disks.
    case salvaged
    /// A copy of the directory was declared to be the original, and continues the same backup.
    case claimed
    /// The cluster's backup has commits that this state of the directory lacks.
    case outdated
  }
  package private(set) var format: Int = 1
  package let kind: Kind
  /// The successor's directory, the name of an imported cluster, or the destination that has the later commits.
  package let successor: String
  /// The ID of the successor's directory or of the imported cluster, or the history that has the later commits.
  package var successorID: String?
  /// The time of the record in nanoseconds since 1970, which also identifies it.
  package let time: UInt64
  /// For a salvage, the last LSN in the backup at that time.
  package var lsn: UInt64?
  /// The backup that has the later commits, as messages name it.
  package var backupName: String { "backup \(successorID ?? "") in \(successor)" }

  package init(_ kind: Kind, by successor: String, at time: UInt64) {
    (self.kind, self.successor, self.time) = (kind, successor, time)
  }
  /// Describes the succession by the cluster in a directory, as of now; blocks.
  package init(_ kind: Kind, byDirectory directory: String) {
    self.init(kind, by: DirectoryIdentity.resolved(directory), at: SystemClock.wallClock)
    successorID = DirectoryIdentity.load(from: directory)?.id
  }
}
