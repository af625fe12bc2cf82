import BorealisClusterModel
import BorealisCore
import BorealisKeyProvider
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisStorageNodeHost
import BorealisSystem
import Synchronization

/// A loss of acknowledged writes, which a cluster reports as an error event.
package struct StorageAlert: Hashable, Sendable, Codable {
  /// The name of the event, which is text because a node of a later release can report other names.
  package var name: String
  package var message: String
  /// The node beside which `borealis status` shows the message, or nil if the operator need not act.
  package var node: UInt32?
  /// A number that differs between two losses with the same message, and is equal in repeated reports of one loss.
  package var occurrence: UInt64

  package init(_ type: EventType, message: String, node: UInt32?, occurrence: UInt64 = 0) {
    (name, self.message, self.node, self.occurrence) = (type.rawValue, message, node, occurrence)
  }
}

/// Where a fleet saves lost commits, and the alerts about them.
///
/// Lost commits were acknowledged, but a recovery did not find them because a disk was rolled back to an older copy. A
/// node that still has them saves them to a file before it discards them.
struct LostCommitsState: Sendable {
  var directory: String?
  var onAlert: @Sendable (StorageAlert) -> Void = { _ in }
  /// The alerts, each with the file of saved commits if there is one; an alert ends when the operator removes its file.
  var alerts: [(alert: StorageAlert, file: String?)] = []
}

extension StorageFleet {
  private static let filePrefix = "lost-commits-"

  /// Saves lost commits in `directory` from now on, and reports the files that are already there.
  package func saveLostCommits(in directory: String, onAlert: @escaping @Sendable (StorageAlert) -> Void = { _ in }) {
    lostCommits.withLock { ($0.directory, $0.onAlert) = (directory, onAlert) }
    for name in Files.names(in: directory).sorted() where name.hasPrefix(Self.filePrefix) && !name.hasSuffix(".new") {
      let path = "\(directory)/\(name)"
      let header = Files.bytes(of: path).withUnsafeBytes { raw in
        var reader = ByteReader(raw, structure: "lostCommits")
        return try? LostCommits(from: &reader)
      }
      if let header, header.volume == volume { raise(header, savedIn: path) }
    }
  }

  /// The current alerts of all nodes; the call can block on a disk.
  package var alerts: [StorageAlert] {
    remote?.alerts ?? lostCommits.withLock { $0.alerts }.filter { $0.file.map(Files.exists) ?? true }.map(\.alert)
  }

  /// Saves the lost commits of the node with index `i`; it is called on that node's background thread.
  ///
  /// The node is stopped if the commits cannot be saved, or if they may already have been coalesced into its pages,
  /// from which they cannot be removed.
  func keep(_ lost: LostCommits, of i: Int) {
    guard disks.withLock({ $0[i].isWanted }), let host = host(lost.node) else { return }
    let problem: String
    do throws(SystemError) {
      guard let directory = lostCommits.withLock({ $0.directory }) else {
        throw SystemError(.file, "\(lost.node)", "its storage backend has no directory for the file")
      }
      let path = "\(directory)/\(Self.filePrefix)\(lost.node)-\(lost.after.value)"
      try write(lost, from: host, to: path)
      raise(lost, savedIn: path)
      if host.lostCommitsWereSaved() { return }
      problem = "its pages contain commits that the cluster has lost, which are saved in \(path); replace the node"
    } catch {
      problem =
        "it has commits that the cluster has lost, and they could not be saved (\(error)); its data is unchanged"
      raise(lost, "They could not be saved (\(error)), so the node was stopped with its data unchanged", file: nil)
    }
    setFailure(StorageBackendError(.cannotOpen, operation: "open", file: nil, detail: problem), of: i)
    disks.withLock { $0[i].isWanted = false }
    _ = WorkerThread("\(lost.node) end") { [self] in
      lifecycleLocks[i].withLock { _ in if !disks.withLock({ $0[i].isWanted }) { halt(i) } }
    }
  }

  private func raise(_ lost: LostCommits, savedIn path: String) {
    raise(
      lost,
      "They are saved in \(path) on that node's machine. Recover them with `borealis restore --lost-commits`, and then "
        + "remove the file", file: path)
  }

  private func raise(_ lost: LostCommits, _ remedy: String, file: String?) {
    let alert = StorageAlert(
      .commitsLost,
      message: "acknowledged commits are missing from the database: storage node \(lost.node) has commits after LSN "
        + "\(lost.after) that a recovery did not find, because a disk was rolled back to an older copy. Any "
        + "replication with outside servers may have a gap, and must be set up again. \(remedy)", node: lost.node.value)
    let handler = lostCommits.withLock { keeping -> (@Sendable (StorageAlert) -> Void)? in
      guard !keeping.alerts.contains(where: { $0.alert == alert }) else { return nil }
      keeping.alerts.append((alert, file))
      return keeping.onAlert
    }
    handler?(alert)
  }

  /// Writes the lost commits durably to a temporary file, and renames the complete file to `path`.
  private func write(_ lost: LostCommits, from host: StorageNodeHost, to path: String) throws(SystemError) {
    let new = path + ".new"
    func failure() -> SystemError { SystemError(.file, new, "could not write the file: \(Files.reason())") }
    unlink(new)
    let descriptor = openPrivateFile(new)
    guard descriptor >= 0, let file = fdopen(descriptor, "w") else { throw failure() }
    defer {
      fclose(file)
      unlink(new)
    }
    var next: [UInt8]? = lost.encoded
    var (cipher, count): ((any MessageCipher)?, Int) = (nil, 0)
    func framed(_ bytes: [UInt8]) -> [UInt8] {
      withUnsafeBytes(of: UInt32(bytes.count).littleEndian, Array.init) + bytes
    }
    do throws(KeyProviderError) {
      if let made = try encryption?.newCipher() {
        (cipher, next) = (made.cipher, lost.encoded + EncryptedFormat.lostCommitsMagic + framed(made.envelope))
      }
    } catch { throw SystemError(.file, new, "\(error)") }
    while let bytes = next {
      guard bytes.isEmpty || fwrite(bytes, numericCast(bytes.count), 1, file) == 1 else { throw failure() }
      switch host.nextLostRecords() {
      case .success(let following):
        next = following.map { records in cipher.map { framed($0.seal(records, context: "\(count)")) } ?? records }
        count += 1
      case .failure(let error): throw SystemError(.file, "\(lost.node)", "could not read its data: \(error)")
      }
    }
    guard fflush(file) == 0, flushToDisk(descriptor) == 0 else { throw failure() }
    try Files.move(new, to: path)
  }
}

private func openPrivateFile(_ path: String) -> Int32 { open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600) }
