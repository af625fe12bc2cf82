public import BorealisCore
public import BorealisWire

/// A recipient of messages, which is a storage node or a database instance.
public protocol MessageReceiver: AnyObject, Sendable {
  /// Receives one message.
  ///
  /// It may be called concurrently from any thread, and must not block for long.
  func receive(_ bytes: [UInt8])
  /// Signals that all messages that were sent together have been delivered, so the receiver can wake its worker.
  ///
  /// It is called after `receive`, on the same thread. That can be the sender's thread. If `receive` woke the worker
  /// thread instead, the worker could preempt the sender before the other receivers have their messages.
  func endOfBurst()
}

extension MessageReceiver {
  /// Does nothing.
  public func endOfBurst() {}
}

/// Carries messages between instances and storage nodes, and among storage nodes.
///
/// Callers must not hold their own locks during `send`, because a receiver may reply immediately on the same thread.
///
/// ## Contract
///
/// 1. `send` never blocks on the receiver's disk and never throws. A message may be lost, delayed, reordered or
///    duplicated.
/// 2. The bytes are delivered whole and unchanged, or not at all.
/// 3. After `unregister` returns, calls that begin later deliver no further message to that receiver.
/// 4. Messages to a peer that is not registered are dropped and counted.
/// 5. `send` may be called from any thread, including from inside a delivery.
/// 6. `activeFormatLevel` is either always nil, or a level that this release supports, which never decreases.
public protocol Transport: Sendable {
  /// Delivers later messages for `peer` to `receiver`; replaces any earlier receiver of that peer.
  func register(_ peer: PeerID, _ receiver: any MessageReceiver)
  /// Ends delivery to `peer`.
  func unregister(_ peer: PeerID)
  /// Sends encoded bytes. The array is shared, not copied.
  func send(_ bytes: [UInt8], to peer: PeerID)
  /// Sends several messages in order, each with the same guarantees as `send(_:to:)`.
  func send(_ messages: [Outgoing])
  /// The counters of the messages sent so far.
  var statistics: TransportStatistics { get }
  /// Returns false only if `peer` is known not to be running.
  ///
  /// A peer that hangs or is unreachable counts as listening. The call never waits.
  func isListening(_ peer: PeerID) -> Bool
  /// Calls `body`, which sends records to storage nodes, and lets the calling thread help to make them durable.
  ///
  /// It is meant for a caller that would otherwise only wait. If the nodes run in this process, share one disk and are
  /// not already flushing, the calling thread writes and flushes their logs before it returns. This saves the commit a
  /// switch to the nodes' thread and back. The default only calls `body`.
  func flushingOnThisThread<T, Failure>(_ body: () throws(Failure) -> T) throws(Failure) -> T
  /// The format level that all peers support, or nil (the default) if they all run this release.
  ///
  /// The level can rise at any time. With nil, a new volume uses the newest formats, which a storage node of an
  /// earlier release cannot read. A wrapper must therefore forward this property.
  var activeFormatLevel: Int? { get }
}

extension Transport {
  /// Reports that all peers run this release.
  public var activeFormatLevel: Int? { nil }
  /// Returns true, because the state of peers is unknown by default.
  public func isListening(_ peer: PeerID) -> Bool { true }
  /// Calls `body`; the nodes flush their logs themselves.
  public func flushingOnThisThread<T, Failure>(_ body: () throws(Failure) -> T) throws(Failure) -> T { try body() }
  /// Sends the messages one at a time.
  public func send(_ messages: [Outgoing]) {
    for message in messages { send(message.bytes, to: message.to) }
  }
}

/// Counters of a transport.
public struct TransportStatistics: Sendable, Hashable {
  /// Messages handed to `send`.
  public var messages: UInt64
  /// The total size of those messages in bytes.
  public var bytes: UInt64
  /// The number of messages that were dropped, for example because their peer was not registered.
  public var dropped: UInt64
  /// Creates counters.
  public init(messages: UInt64 = 0, bytes: UInt64 = 0, dropped: UInt64 = 0) {
    self.messages = messages
    self.bytes = bytes
    self.dropped = dropped
  }
}
