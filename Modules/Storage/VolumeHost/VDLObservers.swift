import BorealisCore
import Synchronization

/// Holds callbacks, each of which is called one time, when the VDL has passed its LSN.
///
/// A new callback replaces a waiting one that was added with the same `owner` name.
final class VDLObservers: Sendable {
  private let observers: Mutex<[String: (lsn: LSN, body: @Sendable () -> Void)]> = Mutex([:])

  func add(_ body: @escaping @Sendable () -> Void, after lsn: LSN, owner: String) {
    observers.withLock { $0[owner] = (lsn, body) }
  }
  /// Removes the functions whose LSN is below `vdl`, and calls them without holding the lock.
  func notify(vdl: LSN) {
    let due = observers.withLock { observers in
      observers.filter { $0.value.lsn < vdl }.keys.compactMap { observers.removeValue(forKey: $0)?.body }
    }
    for body in due { body() }
  }
}
