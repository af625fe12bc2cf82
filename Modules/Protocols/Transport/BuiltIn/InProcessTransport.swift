public import BorealisCore
import BorealisSystem
public import BorealisWire
import BorealisStorageBackend
import CBorealisSystem
import Synchronization

/// Delivers messages by calling the receiver on the sender's thread: for everything in one process.
///
/// A peer can be cut off (`setReachable`) to play a dead network, node or zone.
public final class InProcessTransport: Transport {
  private struct Entry: Sendable {
    let peer: PeerID
    var receiver: (any MessageReceiver)?
    var isReachable = true
  }
  // A handful of peers: a linear search in a small array beats hashing, and keeps a fixed order.
  private let entries = Guarded<[Entry]>([])
  private let sharedFlush = Guarded<(any FlushLeadership)?>(nil)
  private let messages = Atomic<UInt64>(0)
  private let bytesSent = Atomic<UInt64>(0)
  private let dropped = Atomic<UInt64>(0)

  /// Makes a transport that knows nobody yet.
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
      // That it is cut off outlasts it.
      if entries[i].isReachable { entries.remove(at: i) } else { entries[i].receiver = nil }
    }
  }

  /// Cuts a peer off from everybody, or lets it back.
  ///
  /// Both what it is sent and what it answers is lost meanwhile.
  public func setReachable(_ peer: PeerID, _ isReachable: Bool) {
    entries.withLock { entries in
      if let i = entries.firstIndex(where: { $0.peer == peer }) {
        entries[i].isReachable = isReachable
      } else {
        entries.append(Entry(peer: peer, receiver: nil, isReachable: isReachable))
      }
    }
  }

  /// Whether a receiver is registered for `peer`, cut off or not.
  public func isListening(_ peer: PeerID) -> Bool {
    entries.withLock { $0.contains { $0.peer == peer && $0.receiver != nil } }
  }

  /// Names the one queue in which all nodes flush their logs; nil where they have several, or none.
  ///
  /// Nobody must wait for one device where a quorum of others suffices.
  package func share(_ flush: (any FlushLeadership)?) { sharedFlush.withLock { $0 = flush } }
  /// Calls `body`, and then flushes what it has sent, where the nodes share a queue and nobody else is at it.
  public func flushingOnThisThread<T, Failure>(_ body: () throws(Failure) -> T) throws(Failure) -> T {
    guard let flush = sharedFlush.withLock({ $0 }), flush.take() else { return try body() }
    defer { flush.lead() }
    return try body()
  }

  /// Answers within answers on one thread: what comes beyond these is delivered when the innermost one has returned.
  ///
  /// Each of them keeps its message in memory as long as it lasts, and the pieces of a segment that is copied have up
  /// to a MiB.
  private static let depthMax: Int32 = 8
  /// Messages that are delivered so, one after the other; those beyond are lost, as on any network.
  ///
  /// Peers that each have something new for the other can answer one another for as long as that is so, on the thread
  /// of somebody who has other things to do.
  private static let postponedMax = 200
  private struct Postponed {
    var transport: InProcessTransport
    var message: Outgoing
  }

  /// Calls the receiver on this thread, unless it is gone or cut off.
  public func send(_ bytes: [UInt8], to peer: PeerID) {
    let isDelivered = InProcessTransport.nested { deliver(bytes, to: peer) }
    if !isDelivered { postpone(Outgoing(to: peer, bytes: bytes)) }
  }

  /// Delivers all of them before any receiver is told to go on.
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

  /// Runs `body`, which delivers, and then what was postponed meanwhile; false where it would be one within too many
  /// others.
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

  /// What has been sent so far.
  public var statistics: TransportStatistics {
    TransportStatistics(
      messages: messages.load(ordering: .relaxed), bytes: bytesSent.load(ordering: .relaxed),
      dropped: dropped.load(ordering: .relaxed))
  }
}
