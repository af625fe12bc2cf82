import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// The reason why an object in the deletion queue must not be freed yet.
enum ObjectHold: Sendable {
  /// A large commit is writing the object, and will remove it from the queue when it commits.
  ///
  /// The object is queued in advance, so that it is freed if a crash interrupts the commit.
  case beingWritten
  /// A commit has replaced the object, and readers at earlier read points may still need it.
  case beingRead(ReaderGrace)
}

/// The background thread that frees the objects of deleted files.
///
/// Unless it is started, they are freed only by explicit calls of `VolumeFileSystem.reclaim`.
final class Reclaimer: Sendable {
  /// The number of objects or orphans that are processed together.
  static let batch = 64

  let signal = ThreadSignal()
  let isStopped = Atomic<Bool>(false)
  /// Serializes calls of `reclaim`.
  let serialLock = Mutex<Void>(())
  private let thread = Mutex<WorkerThread?>(nil)

  func start(_ files: VolumeFileSystem) {
    let body: @Sendable () -> Void = { [weak files, signal] in Reclaimer.run(signal) { files } }
    thread.withLock { $0 = WorkerThread("reclaimer", body) }
    wake()
  }
  func wake() { signal.raise() }
  /// Asks the thread to stop, without waiting for the batch in progress.
  func stop() {
    isStopped.store(true, ordering: .releasing)
    signal.raise()
  }

  private static func run(_ signal: ThreadSignal, _ files: () -> VolumeFileSystem?) {
    var waitsForReaders = false
    while true {
      if waitsForReaders { signal.wait(milliseconds: 100) } else { signal.wait() }
      guard let files = files(), !files.reclaimer.isStopped.load(ordering: .acquiring) else { return }
      waitsForReaders = files.endGracePeriods()
      // An error only delays freeing. An object leaves the persistent queue after all its pages are discarded, and
      // until then every change of the file system and every mount wakes this thread to try again.
      try? files.reclaim()
    }
  }
}

extension VolumeFileSystem {
  /// Frees the pages of all files that have been deleted so far.
  ///
  /// Call it if the file system is mounted with `FileSystemOptions.Reclaiming.byHand`, or to wait for the background
  /// work. Each object is freed in its own mini-transactions, and the next mount continues after a crash. Objects with
  /// an `ObjectHold` are skipped.
  public func reclaim() throws(FileSystemError) {
    guard let target else { throw FileSystemError(.readOnly, operation: "reclaim") }
    _ = endGracePeriods()
    try reclaimer.serialLock.withLock { _ throws(FileSystemError) in
      while !reclaimer.isStopped.load(ordering: .acquiring) {
        let objects = try core.withLock { core throws(FileSystemError) -> [UInt64] in
          core.tree.operation = "reclaim"
          return try core.reclaimableObjects(most: Reclaimer.batch)
        }
        if objects.isEmpty { return }
        do throws(VolumeError) {
          for object in objects { _ = try target.discard(ObjectID(object)) }
        } catch { throw FileSystemError(error, operation: "reclaim") }
        try change("reclaim", isReclaiming: true) { core throws(FileSystemError) in
          for object in objects { try core.tree.remove(TreeKey.deletion(object)) }
          try core.finish()
        }
      }
    }
  }
  /// Allows replaced objects to be freed once their readers have finished or timed out; returns whether any still wait.
  fileprivate func endGracePeriods() -> Bool {
    core.withLock { core in
      var isWaiting = false
      for case (let object, .beingRead(let grace)) in core.held {
        guard isOver(grace) else {
          isWaiting = true
          continue
        }
        core.held[object] = nil
        core.hasQueuedDeletions = true
      }
      return isWaiting
    }
  }
  /// Deletes the files that were unlinked but still open when the previous mount ended.
  func deleteOrphans() throws(FileSystemError) {
    while true {
      let count = try change("mount") { core throws(FileSystemError) in
        let orphans = try core.numbers(of: .orphan, most: Reclaimer.batch)
        for number in orphans {
          let inode = InodeNumber(number)
          let attributes = try core.attributes(inode)
          guard attributes.links == 0 else {
            throw core.tree.damaged("inode \(inode) is listed as an orphan but still has links")
          }
          try core.tree.remove(TreeKey.orphan(inode))
          try core.erase(attributes)
        }
        if !orphans.isEmpty { try core.finish() }
        return orphans.count
      }
      if count == 0 { return }
    }
  }
}

extension FileSystemCore {
  /// Returns queued objects that can be freed now, and clears `hasQueuedDeletions` if there are none.
  mutating func reclaimableObjects(most: Int) throws(FileSystemError) -> [UInt64] {
    let found = hasQueuedDeletions ? try numbers(of: .deletion, most: most + held.count).filter { held[$0] == nil } : []
    if found.isEmpty { hasQueuedDeletions = false }
    return found
  }
  /// Returns up to `most` numbers from the orphan list or the deletion queue, which are stored under inode 0.
  mutating func numbers(of kind: TreeKey.Kind, most: Int) throws(FileSystemError) -> [UInt64] {
    let prefix = TreeKey.prefix(0, kind, capacity: TreeKey.prefixSize)
    var found: [UInt64] = []
    try tree.scan(from: prefix) { key, _ in
      guard key.starts(with: prefix), key.count == TreeKey.prefixSize + 8, found.count < most else { return false }
      found.append(TreeKey.number(key, at: TreeKey.prefixSize))
      return true
    }
    return found
  }
}
