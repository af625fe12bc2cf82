import Synchronization

/// The inodes whose times are newer in memory than on the volume, in the order in which they came to be so.
///
/// Whoever writes the times of one takes some of the others along. Each inode enters itself once, without the file
/// system's lock.
final class WaitingTimes: Sendable {
  private struct State: Sendable {
    var inodes: [InodeNumber] = []
    /// Those in `inodes` that are not in memory any more.
    var gone: Set<InodeNumber> = []
  }
  /// As many may be gone before the list is cleaned.
  private static let goneMin = 64
  private let state = Mutex(State())

  func add(_ inode: InodeNumber) {
    state.withLock { state in
      // It was forgotten, and has its place still.
      if state.gone.remove(inode) == nil { state.inodes.append(inode) }
    }
  }
  /// Forgets an inode that was added and not taken.
  func remove(_ inode: InodeNumber) {
    state.withLock { state in
      state.gone.insert(inode)
      guard state.gone.count > max(Self.goneMin, state.inodes.count / 2) else { return }
      state.inodes.removeAll { state.gone.contains($0) }
      state.gone = []
    }
  }
  /// Takes out those that have waited for the longest time.
  func take(most: Int) -> [InodeNumber] {
    state.withLock { state in
      let first = state.inodes.prefix(most)
      state.inodes.removeFirst(first.count)
      return first.filter { state.gone.remove($0) == nil }
    }
  }
  /// How many there are.
  var count: Int { state.withLock { $0.inodes.count - $0.gone.count } }
  /// Places that are taken, those of inodes that are gone, too.
  var places: Int { state.withLock { $0.inodes.count } }
}
