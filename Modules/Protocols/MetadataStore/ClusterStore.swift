import Synchronization

/// A key-value store for the small amount of state on which the hosts of a cluster must agree.
///
/// No acknowledged commit depends on the store. If it loses its contents, the running processes fill it again.
///
/// ## Contract
///
/// 1. Calls are linearizable: a read reflects every swap that returned before the read began.
/// 2. `replace` compares and changes a value atomically, and the change is durable.
/// 3. If `replace` returns false or throws, the swap may still have happened, because a reply can be lost. It returns
///    true only to the caller whose own swap happened, even if others write the same text. A delayed request may also
///    reach the store after the call has ended, and then takes effect if the key still has the expected value.
/// 4. Calls may block, but for at most a few seconds. Callers never make them on Swift's cooperative pool.
public protocol ClusterStore: Sendable {
  /// Returns the value of a key, or nil if the key is absent.
  ///
  /// - Throws: `.unavailable`, or `.corrupt` if the value is not text.
  func value(of key: String) throws(MetadataStoreError) -> String?
  /// Sets a key to a non-empty text if its value is `old` (nil for an absent key), and returns whether it was set.
  ///
  /// - Throws: `.unavailable`.
  func replace(_ key: String, expecting old: String?, with new: String) throws(MetadataStoreError) -> Bool
}

/// A store in memory, for tests and for hosts that share one process.
public final class InMemoryClusterStore: ClusterStore {
  private let values = Mutex<[String: String]>([:])

  /// Creates an empty store.
  public init() {}

  /// The text under a key, or nil if there is none.
  public func value(of key: String) -> String? { values.withLock { $0[key] } }
  /// Sets a key if its value is `old`, and returns whether it was set.
  public func replace(_ key: String, expecting old: String?, with new: String) -> Bool {
    values.withLock { values in
      guard values[key].map({ Array($0.utf8) }) == old.map({ Array($0.utf8) }) else { return false }
      values[key] = new
      return true
    }
  }
  /// Removes all keys, which simulates the loss of the store's disks.
  public func forget() { values.withLock { $0 = [:] } }
}
