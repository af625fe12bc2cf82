import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisSystem

/// Keeps the current cluster definition in the backup of a running cluster.
actor DefinitionBackup {
  /// The milliseconds between checks that the stored definition is intact, and those from a failure to its retry.
  private static let (verifying, retrying): (UInt64, UInt64) = (30_000, 5000)

  private let store: DefinitionStore
  private let cluster: Cluster
  private let fileWriter: ClusterFileWriter
  private let place: BackupDestination?
  /// The definition that was stored last, and the text of its object.
  private var stored: (definition: BackupDefinition, text: String)?
  private var nextCheck = Instant.zero
  private var nextRetry = Instant.zero
  /// The update in progress.
  private var running: Task<Bool, any Error>?
  /// Whether this is a new directory on remote storage nodes, which may replace a lost directory.
  ///
  /// The backup may then hold the lost directory's definition, which must be adopted instead of overwritten.
  private var mayInherit: Bool

  init(_ store: DefinitionStore, _ cluster: Cluster, _ fileWriter: ClusterFileWriter) {
    self.store = store
    self.cluster = cluster
    self.fileWriter = fileWriter
    let (configuration, file) = (cluster.configuration, store.started)
    place = configuration.backup.isOn ? configuration.archiving(engine: file.engine).place : nil
    mayInherit = file.isBegun == true && file.nodes != nil && file.host == nil && file.region == nil
  }

  /// Stores the definition if it has changed or its object is gone or damaged.
  ///
  /// - Parameter isLast: Whether the cluster is stopping. If so, the delay after an earlier failure is ignored, and the
  ///   object of an unchanged definition is assumed to exist.
  /// - Returns: True if the definition is now stored, or this process need not store it at present. False if there is
  ///   no backup, if a retry is not due yet, or if the call has adopted the backup's definition instead.
  func update(isLast: Bool = false) async throws -> Bool {
    while let running { _ = await running.result }
    guard let place, isLast || SystemClock.now >= nextRetry else { return false }
    let task = Task {
      defer { running = nil }
      do { return try await update(in: place, isLast: isLast) } catch {
        nextRetry = SystemClock.now.advanced(byMilliseconds: Self.retrying)
        throw error
      }
    }
    running = task
    return try await task.value
  }

  private func update(in place: BackupDestination, isLast: Bool) async throws -> Bool {
    let (current, revision) = await onThread { [store] in
      let snapshot = store.snapshot
      return (BackupDefinition(snapshot.accepted, in: store.directory), snapshot.definition.revision)
    }
    let isStored = stored?.definition.isEquivalent(to: current) == true
    guard !isStored || !isLast && SystemClock.now >= nextCheck else { return isStored }
    let status = await cluster.status()
    // In a multi-host cluster, only the host that runs the writer writes to the backup.
    guard current.original.host == nil || status.instances.contains(where: \.isWriter),
      let number = status.backup?.history.flatMap({ UInt64($0, radix: 16) })
    else {
      stored = nil
      return true
    }
    let history = BackupHistory(number, in: place)
    nextCheck = SystemClock.now.advanced(byMilliseconds: Self.verifying)
    if isStored {
      do { if try await BackupDefinition.newest(in: history)?.text == stored?.text { return true } } catch {
        // Other failures are ignored, because the next check repeats the read, and the backup's status already reports
        // an unreachable destination.
        guard (error as? BackupSinkError)?.code == .damaged else { return true }
      }
      stored = nil
    }
    if mayInherit, try await inherit(from: history) { return false }
    if let problem = current.secretsProblem {
      throw ControlError("the definition in the backup is not replaced, because a secret cannot be read: \(problem)")
    }
    stored = (current, try await save(current, revision: revision, in: history))
    return true
  }
  /// Stores a definition unless an earlier process of this host has stored it, and returns the text of its object.
  ///
  /// The encryption takes half a second of CPU time, which each resume of a paused cluster in a service would repeat.
  /// A local digest of the definition and its object shows that it is unnecessary. Any error only makes it run.
  private func save(_ current: BackupDefinition, revision: Int, in history: BackupHistory) async throws -> String {
    let path: String = store.directory + "/definition.digest"
    let plain: String? = current.original.host == nil ? nil : current.plainText
    func digest(_ text: String) -> String? { plain.map { Crypto.base64(Crypto.hmac(Array($0.utf8), text)) } }
    if stored == nil, let known = await onThread({ Files.text(of: path) }),
      let text = try? await BackupDefinition.newest(in: history)?.text, digest(text) == known
    {
      return text
    }
    let text = await onThread { current.text(revision: revision) }
    _ = try await BackupDefinition.store(text, in: history)
    if let new = digest(text) { await onThread { try? Files.write(new, to: path, mode: 0o600) } }
    return text
  }

  /// Copies the backup's settings to a new directory on existing storage nodes; returns false if the backup has none.
  private func inherit(from history: BackupHistory) async throws -> Bool {
    guard let original = try await BackupDefinition.read(from: history)?.original else {
      mayInherit = false
      return false
    }
    try await onThread(throwing: { [store, fileWriter] in
      let before = store.snapshot.accepted
      var file = before
      file.inherit(from: original, except: store.given)
      let known = before.settings
      try store.change(file.settings.filter { known[$0.key] != $0.value }.mapValues { Optional($0) }, fileWriter)
    })
    mayInherit = false
    cluster.post(
      .definitionRecovered,
      "this directory is new, so cluster.json now has the settings that the backup holds; restart the cluster to apply "
        + "all of them")
    return true
  }
}
