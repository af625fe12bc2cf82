public import BorealisCore
import BorealisSystem
public import BorealisWire
import BorealisStorageBackend
import CBorealisSystem
import Synchronization

/// A transport for peers in one process, which calls the receiver on the sender's thread.
///
/// `setReachable` disconnects a peer to simulate the failure of a network, a node or a zone.
public final class InProcessTransport: Transport {
  private struct Entry: Sendable {
    let peer: PeerID
    var receiver: (any MessageReceiver)?
    var isReachable = true
  }
  // The peers, which are so few that a linear search is faster than hashing; an array also keeps their order fixed.
  private let entries = Guarded<[Entry]>([])
  private let sharedFlush = Guarded<(any FlushLeadership)?>(nil)
  private let messages = Atomic<UInt64>(0)
  private let bytesSent = Atomic<UInt64>(0)
  private let dropped = Atomic<UInt64>(0)

  /// Creates a transport without peers.
  public init() {}

  /// Delivers later messages for `peer` to `receiver`.
  public func register(_ peer: PeerID, _ receiver: any MessageReceiver) {
    entries.withLock { entries in
      if let i = entries.firstIndex(where: { $0.peer == peer }) {
        entries[i].receiver = receiver
      } else {
        entries.append(Entry(peer: peer, receiver: receiver))
      }
    }
  }

  /// Ends delivery to `peer`.
  public func unregister(_ peer: PeerID) {
    entries.withLock { entries in
      guard let i = entries.firstIndex(where: { $0.peer == peer }) else { return }
      // An unreachable peer keeps its entry, so that it is still unreachable if it registers again.
      if entries[i].isReachable { entries.remove(at: i) } else { entries[i].receiver = nil }
    }
  }

  /// Disconnects or reconnects a peer.
  ///
  /// Messages to a disconnected peer are dropped, so it does not reply to them. Messages from it are not filtered.
  public func setReachable(_ peer: PeerID, _ isReachable: Bool) {
    entries.withLock { entries in
      if let i = entries.firstIndex(where: { $0.peer == peer }) {
        entries[i].isReachable = isReachable
      } else {
        entries.append(Entry(peer: peer, receiver: nil, isReachable: isReachable))
      }
    }
  }

  /// Returns whether a receiver is registered for `peer`, even if it is unreachable.
  public func isListening(_ peer: PeerID) -> Bool {
    entries.withLock { $0.contains { $0.peer == peer && $0.receiver != nil } }
  }

  /// Sets the queue through which all storage nodes flush their logs if they share one disk, or nil if they do not.
  ///
  /// A sender may flush that queue on its own thread. With separate disks, each node flushes its own log instead,
  /// because a sender that flushed them all would wait for every disk, although a write quorum suffices.
  package func share(_ flush: (any FlushLeadership)?) { sharedFlush.withLock { $0 = flush } }
  /// Calls `body`, which sends log records, and then flushes the nodes' shared queue unless another thread is doing so.
  public func flushingOnThisThread<T, Failure>(_ body: () throws(Failure) -> T) throws(Failure) -> T {
    guard let flush = sharedFlush.withLock({ $0 }), flush.take() else { return try body() }
    defer { flush.lead() }
    return try body()
  }

  /// The maximum nesting of deliveries on one thread, beyond which messages wait until the innermost delivery returns.
  ///
  /// Deliveries nest when a receiver replies from within `receive`. Each level keeps its message in memory, which can
  /// be 1 MiB during hydration.
  private static let depthMax: Int32 = 8
  /// The maximum number of postponed messages that are delivered in a row; further ones are dropped.
  ///
  /// Without a limit, peers that keep replying to each other could occupy the original sender's thread indefinitely.
  private static let postponedMax = 200
  private struct Postponed {
    var transport: InProcessTransport
    var message: Outgoing
  }

  /// Calls the receiver on this thread, unless it is unregistered or unreachable.
  public func send(_ bytes: [UInt8], to peer: PeerID) {
    let isDelivered = InProcessTransport.nested { deliver(bytes, to: peer) }
    if !isDelivered { postpone(Outgoing(to: peer, bytes: bytes)) }
  }

  /// Delivers all messages before it calls `endOfBurst` on any receiver.
  ///
  /// A receiver wakes its worker in `endOfBurst`, and that worker could otherwise preempt the remaining deliveries.
  public func send(_ messages: [Outgoing]) {
    if messages.count == 1 { return send(messages[0].bytes, to: messages[0].to) }
    let isDelivered = InProcessTransport.nested {
      withUnsafeTemporaryAllocation(of: (any MessageReceiver)?.self, capacity: messages.count) { receivers in
        for i in messages.indices {
          receivers.initializeElement(at: i, to: take(messages[i].bytes, for: messages[i].to))
          receivers[i]?.receive(messages[i].bytes)
        }
        for i in messages.indices { receivers[i]?.endOfBurst() }
        receivers[..<messages.count].deinitialize()
      }
    }
    if !isDelivered { for message in messages { postpone(message) } }
  }

  private func deliver(_ bytes: [UInt8], to peer: PeerID) {
    guard let receiver = take(bytes, for: peer) else { return }
    receiver.receive(bytes)
    receiver.endOfBurst()
  }

  /// Runs the delivery `body` and then the postponed messages, or returns false if the nesting limit is reached.
  private static func nested(_ body: () -> Void) -> Bool {
    guard let thread = borealis_thread_deliveries(), thread.pointee.depth < depthMax else { return false }
    thread.pointee.depth += 1
    defer { thread.pointee.depth -= 1 }
    guard thread.pointee.depth == depthMax else {
      body()
      return true
    }
    var postponed: [Postponed] = []
    withUnsafeMutablePointer(to: &postponed) { list in
      thread.pointee.postponed = UnsafeMutableRawPointer(list)
      defer { thread.pointee.postponed = nil }
      body()
      var left = postponedMax
      while !list.pointee.isEmpty {
        let next = list.pointee
        list.pointee = []
        for one in next {
          left -= 1
          if left >= 0 {
            one.transport.deliver(one.message.bytes, to: one.message.to)
          } else {
            one.transport.dropped.wrappingAdd(1, ordering: .relaxed)
          }
        }
      }
    }
    return true
  }
  private func postpone(_ message: Outgoing) {
    let list = borealis_thread_deliveries()?.pointee.postponed?.assumingMemoryBound(to: [Postponed].self)
    list?.pointee.append(Postponed(transport: self, message: message))
  }

  private func take(_ bytes: [UInt8], for peer: PeerID) -> (any MessageReceiver)? {
    messages.wrappingAdd(1, ordering: .relaxed)
    bytesSent.wrappingAdd(UInt64(bytes.count), ordering: .relaxed)
    let receiver: (any MessageReceiver)? = entries.withLock { entries in
      for entry in entries where entry.peer == peer { return entry.isReachable ? entry.receiver : nil }
      return nil
    }
    if receiver == nil { dropped.wrappingAdd(1, ordering: .relaxed) }
    return receiver
  }

  /// The counters of the messages sent so far.
  public var statistics: TransportStatistics {
    TransportStatistics(
      messages: messages.load(ordering: .relaxed), bytes: bytesSent.load(ordering: .relaxed),
      dropped: dropped.load(ordering: .relaxed))
  }
}
