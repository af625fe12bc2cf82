import Synchronization

/// A FIFO queue of the inodes whose timestamps are newer in memory than on the volume.
///
/// An operation that writes the timestamps of one inode also writes those of some inodes from this queue, so that
/// syncing many files in sequence does not need a commit for each. Callers must not add an inode that is already
/// queued. The queue has its own lock, because writes of file data add to it without holding the file system's lock.
final class TimestampQueue: Sendable {
  private struct State: Sendable {
    var inodes: [InodeNumber] = []
    /// The queued inodes that the file system has evicted from memory; their entries in `inodes` are removed lazily.
    var gone: Set<InodeNumber> = []
  }
  /// The number of evicted entries up to which the queue is never compacted.
  private static let goneMin = 64
  private let state = Mutex(State())

  func add(_ inode: InodeNumber) {
    state.withLock { state in
      // An evicted inode whose entry has not been removed yet keeps its position.
      if state.gone.remove(inode) == nil { state.inodes.append(inode) }
    }
  }
  /// Removes an inode that is being evicted from memory, which must be in the queue.
  func remove(_ inode: InodeNumber) {
    state.withLock { state in
      state.gone.insert(inode)
      guard state.gone.count > max(Self.goneMin, state.inodes.count / 2) else { return }
      state.inodes.removeAll { state.gone.contains($0) }
      state.gone = []
    }
  }
  /// Dequeues up to `most` of the oldest inodes.
  func take(most: Int) -> [InodeNumber] {
    state.withLock { state in
      let first = state.inodes.prefix(most)
      state.inodes.removeFirst(first.count)
      return first.filter { state.gone.remove($0) == nil }
    }
  }
  /// The number of queued inodes.
  var count: Int { state.withLock { $0.inodes.count - $0.gone.count } }
  /// The number of entries, including those of evicted inodes.
  var places: Int { state.withLock { $0.inodes.count } }
}
