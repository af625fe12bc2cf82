import Synchronization

/// Keeps the few facts on which the hosts of a cluster have to agree, as texts under keys.
///
/// Contract:
/// 1. Calls are linearizable: a read shows every swap that has returned before it began.
/// 2. `replace` compares values and changes one as a single step; what it has changed is durable.
/// 3. Where `replace` says false or throws, the swap may have happened all the same, since an answer can be lost. True
///   is said only to the caller whose own swap has happened, even where others write the same text. A try that was
///   lost may also arrive after the call is over, and then swaps if the key has `old`.
/// 4. Calls block for some seconds at most; they never run on Swift's pool.
///
/// No acknowledged commit rests on it: it may forget everything, and is filled again by those who run.
public protocol ClusterStore: Sendable {
  /// The text under a key; nil where there is none.
  ///
  /// - Throws: `.unavailable`; `.corrupt` where the key holds something that is no text.
  func value(of key: String) throws(MetadataStoreError) -> String?
  /// Puts a text that is not empty under a key, if that has `old` (nil: nothing); whether it had.
  ///
  /// - Throws: `.unavailable`.
  func replace(_ key: String, expecting old: String?, with new: String) throws(MetadataStoreError) -> Bool
}

/// A store in memory, for tests and for hosts that share one process.
public final class InMemoryClusterStore: ClusterStore {
  private let values = Mutex<[String: String]>([:])

  /// Makes an empty store.
  public init() {}

  /// The text under a key; nil where there is none.
  public func value(of key: String) -> String? { values.withLock { $0[key] } }
  /// Puts a text under a key, if that has `old`; whether it had.
  public func replace(_ key: String, expecting old: String?, with new: String) -> Bool {
    values.withLock { values in
      guard values[key].map({ Array($0.utf8) }) == old.map({ Array($0.utf8) }) else { return false }
      values[key] = new
      return true
    }
  }
  /// Forgets everything, as a store does that has lost its disks.
  public func forget() { values.withLock { $0 = [:] } }
}
