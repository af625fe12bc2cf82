import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// Why a doomed object is not given back yet.
enum ObjectHold: Sendable {
  /// A large commit writes it, and will spare it.
  case beingWritten
  /// A commit has replaced it, and readers of the state before may need it.
  case beingRead(ReaderGrace)
}

/// Gives back the objects of deleted files, on a thread of its own where it was started.
final class Reclaimer: Sendable {
  /// Objects taken from the list at once.
  static let batch = 64

  let signal = ThreadSignal()
  let isStopped = Atomic<Bool>(false)
  /// One at a time.
  let turn = Mutex<Void>(())
  private let thread = Mutex<WorkerThread?>(nil)

  func start(_ files: VolumeFileSystem) {
    let body: @Sendable () -> Void = { [weak files, signal] in Reclaimer.run(signal) { files } }
    thread.withLock { $0 = WorkerThread("reclaimer", body) }
    wake()
  }
  func wake() { signal.raise() }
  /// Does not wait for a batch under way: that ends by itself.
  func stop() {
    isStopped.store(true, ordering: .releasing)
    signal.raise()
  }

  private static func run(_ signal: ThreadSignal, _ files: () -> VolumeFileSystem?) {
    var waitsForReaders = false
    while true {
      if waitsForReaders { signal.wait(milliseconds: 100) } else { signal.wait() }
      guard let files = files(), !files.reclaimer.isStopped.load(ordering: .acquiring) else { return }
      // A volume that fails now is tried again at the next deletion, or at the next mount.
      waitsForReaders = files.endGraces()
      try? files.reclaim()
    }
  }
}

extension VolumeFileSystem {
  /// Gives back the pages of all files deleted so far; for `FileSystemOptions.Reclaiming.byHand`, or to wait for it.
  ///
  /// Each object in its own mini-transactions; a crash in between leaves the rest to the next mount.
  public func reclaim() throws(FileSystemError) {
    guard let target else { throw FileSystemError(.readOnly, operation: "reclaim") }
    _ = endGraces()
    try reclaimer.turn.withLock { _ throws(FileSystemError) in
      while !reclaimer.isStopped.load(ordering: .acquiring) {
        let doomed = try core.withLock { core throws(FileSystemError) -> [UInt64] in
          core.tree.operation = "reclaim"
          return try core.doomed(most: Reclaimer.batch)
        }
        if doomed.isEmpty { return }
        do throws(VolumeError) {
          for object in doomed { _ = try target.discard(ObjectID(object)) }
        } catch { throw FileSystemError(error, operation: "reclaim") }
        try change("reclaim", isReclaiming: true) { core throws(FileSystemError) in
          for object in doomed { try core.tree.remove(TreeKey.doomed(object)) }
          try core.finish()
        }
      }
    }
  }
  /// Lets the objects go that no reader needs any more; whether others still wait for readers.
  fileprivate func endGraces() -> Bool {
    core.withLock { core in
      var isWaiting = false
      for case (let object, .beingRead(let grace)) in core.held {
        guard isOver(grace) else {
          isWaiting = true
          continue
        }
        core.held[object] = nil
        core.hasDoomed = true
      }
      return isWaiting
    }
  }
  /// Deletes what had no name left when the file system was last used.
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
  /// Objects to be given back; notes where there are none.
  mutating func doomed(most: Int) throws(FileSystemError) -> [UInt64] {
    let found = hasDoomed ? try numbers(of: .doomed, most: most + held.count).filter { held[$0] == nil } : []
    if found.isEmpty { hasDoomed = false }
    return found
  }
  /// The numbers in items of this kind under inode 0.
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
