import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisEncryption
import BorealisGlobal
import BorealisSystem

// Creates the directory of a salvaged cluster. All calls block.
extension SalvageSource {
  /// Receives the number of bytes that have been processed, and their total.
  package typealias Progress = (_ done: ByteCount, _ total: ByteCount) -> Void

  /// The size of the pages in one mini-transaction.
  private static let portionBytes: Int = 4 << 20

  /// Returns the newest state in which all pages of the database are readable.
  package func newestState(allowsUnproven: Bool, progress: Progress) throws(SalvageError) -> SalvagedState {
    let pageSize: Int = salvage.pageSize
    return try salvage.newestState(allowsUnproven: allowsUnproven, needing: \.object.isShared) { done, total in
      progress(ByteCount(UInt64(done * pageSize)), ByteCount(UInt64(total * pageSize)))
    }
  }

  /// Creates a cluster with all pages of `state`, which depends on neither the disks nor any backup afterwards.
  ///
  /// If the process is killed before the cluster is complete, the directory does not count as a cluster, and the call
  /// can be repeated.
  ///
  /// - Parameters:
  ///   - file: The new cluster, which stores its volume in its directory.
  ///   - target: The new cluster's directory.
  ///   - state: A state of these disks.
  ///   - sources: The destinations to which the backups that the volume inherits from have moved.
  ///   - progress: Receives the progress of the copy.
  package func makeCluster(
    _ file: ClusterFile, in target: RestoreTarget, from state: SalvagedState, sources: [BackupDestination],
    progress: Progress
  ) throws {
    let pages: SalvagedPages = try SalvagedPages(state, of: self, movedTo: sources)
    try target.begin(hold: nil)
    let storage: Storage = try file.volume(in: target.staging)
    let isFull: Guarded<Bool> = Guarded(false)
    do { try write(pages, to: storage, isFull, progress) } catch {
      guard isFull.withLock({ $0 }) || (error as? StorageBackendError)?.code == .noSpace else { throw error }
      throw ControlError(
        "the disk of \(target.path) is full; the new cluster needs space for each full copy of up to "
          + "\(ByteCount(UInt64(pages.count * state.pageSize))), and for the log of each storage node. Free up space, "
          + "or specify a directory on a larger disk")
    }
    try file.save(in: target.staging)
    try target.commit()
  }

  private func write(_ pages: SalvagedPages, to storage: Storage, _ isFull: Guarded<Bool>, _ progress: Progress) throws
  {
    let fleet: StorageFleet = try storage.open()
    defer { fleet.stop() }
    var options: VolumeOptions = storage.volume
    options.policy = storage.replication
    let volume: Volume = try Volume.create(on: fleet.access, options: options)
    defer { volume.close() }
    // A commit would wait for as long as the nodes reject it.
    volume.onEvent { [weak volume] event in
      guard case .nodeTrouble(_, let reason) = event, reason == .diskFull || reason == .diskFailed else { return }
      if reason == .diskFull { isFull.withLock { $0 = true } }
      _ = WorkerThread("salvage end") { [weak volume] in volume?.close() }
    }
    var transaction: MiniTransaction = MiniTransaction(pageSize: volume.pageSize)
    transaction.write(Rewind.page, at: 0, Rewind.restore.encoded)
    var last: LSN = try volume.commit(transaction)
    transaction.removeAll()
    try pages.forEach { page, bytes, done in
      transaction.write(page, at: 0, bytes)
      guard transaction.byteCount >= Self.portionBytes else { return }
      last = try volume.commit(transaction)
      transaction.removeAll()
      progress(ByteCount(UInt64(done * volume.pageSize)), ByteCount(UInt64(pages.count * volume.pageSize)))
    }
    if !transaction.isEmpty { last = try volume.commit(transaction) }
    try volume.waitUntilStored(last)
  }
}
