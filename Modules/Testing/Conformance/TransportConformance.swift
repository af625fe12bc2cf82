public import BorealisTransport
import BorealisCore
import BorealisSystem
import BorealisWire
import Synchronization

/// The checks that every `Transport` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in the documentation of `Transport`.
///
///     @Test(arguments: TransportConformance.checks)
///     func conforms(check: TransportConformance.Check) throws { try check.run(myEnd, itsOtherEnd) }
///
/// Messages may be lost, so the checks resend them. Each check blocks the calling thread.
public enum TransportConformance {
  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract.
    public let name: String
    fileprivate let body: @Sendable (TransportTrial) throws -> Void

    /// Runs the check on two new, connected transports, which are the same object for an in-process transport.
    ///
    /// - Parameters:
    ///   - near: the end that sends first.
    ///   - far: the other one.
    ///   - patience: the timeout for each expected event.
    /// - Throws: the reason why the transport does not pass.
    public func run(_ near: any Transport, _ far: any Transport, patience: Duration = .seconds(120))
      throws(ConformanceFailure)
    {
      let trial = TransportTrial(near: near, far: far, timeout: patience)
      let outcome = Mutex<Result<Void, any Error>?>(nil)
      let done = ThreadSignal()
      // The check runs on a thread that can be abandoned, because a broken transport may never return.
      _ = WorkerThread {
        let result = Result { try body(trial) }
        outcome.withLock { $0 = result }
        done.raise()
      }
      done.wait(milliseconds: UInt64(clamping: 3000 * (patience.components.seconds + 1)))
      do { try (outcome.withLock { $0 } ?? .failure(Finding("a call has not returned"))).get() } catch {
        throw ConformanceFailure(check: name, reason: "\(error)")
      }
    }
    /// The name.
    public var description: String { name }
  }

  /// All checks.
  public static let checks: [Check] = [
    Check(name: "1 what is sent again and again arrives, and a burst has an end") { try $0.messagesArrive() },
    Check(name: "2 bytes arrive whole and unchanged, at their peer alone") { try $0.bytesAreWhole() },
    Check(name: "3 nothing is delivered to a receiver that was unregistered or replaced") { try $0.deliveryEnds() },
    Check(name: "4 messages without a recipient are dropped and counted") { try $0.dropsAreCounted() },
    Check(name: "5 many threads send, and deliveries answer") { try $0.deliveriesAnswer() },
    Check(name: "6 the format level is supported, and does not decrease") { try $0.levelIsSupported() },
  ]
}

/// Collects the messages that it receives.
private final class Inbox: MessageReceiver {
  private let messages = Mutex<Set<[UInt8]>>([])
  let bursts = Atomic(0)
  private let onMessage: @Sendable ([UInt8]) -> Void

  init(onMessage: @escaping @Sendable ([UInt8]) -> Void = { _ in }) { self.onMessage = onMessage }
  var all: Set<[UInt8]> { messages.withLock { $0 } }
  func receive(_ bytes: [UInt8]) {
    messages.withLock { _ = $0.insert(bytes) }
    onMessage(bytes)
  }
  func endOfBurst() { bursts.add(1, ordering: .relaxed) }
}

private struct TransportTrial: Sendable {
  let near: any Transport
  let far: any Transport
  let timeout: Duration
  private let one = PeerID.instance(1)
  private let two = PeerID.instance(2)

  init(near: any Transport, far: any Transport, timeout: Duration) {
    (self.near, self.far, self.timeout) = (near, far, timeout)
  }

  private func again(_ what: String, until isOver: () -> Bool, _ step: () -> Void) throws {
    let deadline = ContinuousClock.now + timeout
    repeat {
      try demand(ContinuousClock.now < deadline, "it has not happened that \(what)")
      step()
      pause(milliseconds: 10)
    } while !isOver()
  }
  private func inbox(_ peer: PeerID, on end: any Transport) -> Inbox {
    let inbox = Inbox()
    end.register(peer, inbox)
    return inbox
  }

  func messagesArrive() throws {
    let (there, here) = (inbox(one, on: far), inbox(two, on: near))
    try again(
      "a message arrives, and its burst ends",
      until: { there.bursts.load(ordering: .relaxed) > 0 && !there.all.isEmpty }
    ) {
      near.send([1], to: one)
    }
    try again("all of several messages arrive", until: { here.all == [[2], [3]] }) {
      far.send([Outgoing(to: two, bytes: [2]), Outgoing(to: two, bytes: [3])])
    }
    try demand(near.isListening(one) && far.isListening(two), "a peer that gets messages is said not to listen")
  }

  func bytesAreWhole() throws {
    let (wanted, other) = (inbox(one, on: far), inbox(two, on: far))
    let sent = Set(
      [0, 1, 48, 16_385, 300_000, 2 << 20].map { count in
        (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 + $0 >> 8) }
      })
    try again("messages of all sizes arrive", until: { wanted.all == sent || !wanted.all.isSubset(of: sent) }) {
      for bytes in sent.subtracting(wanted.all) { near.send(bytes, to: one) }
    }
    try demand(wanted.all == sent, "bytes arrived that were never sent")
    try demand(other.all.isEmpty, "a message has arrived at another peer")
  }

  func deliveryEnds() throws {
    let (replaced, witness) = (inbox(one, on: far), inbox(two, on: far))
    let gone = inbox(one, on: far)
    try again("a message arrives at the later receiver", until: { !gone.all.isEmpty }) { near.send([1], to: one) }
    far.unregister(one)
    for round in 2...4 as ClosedRange<UInt8> {
      try again("another peer gets its message", until: { witness.all.contains([round]) }) {
        for peer in [one, two] { near.send([round], to: peer) }
      }
    }
    try demand(replaced.all.isEmpty, "a message has arrived at a receiver that was replaced")
    try demand(gone.all == [[1]], "a message has arrived after `unregister` had returned")
  }

  func dropsAreCounted() throws {
    try again(
      "a message without a recipient is counted as dropped",
      until: { near.statistics.dropped + far.statistics.dropped > 0 }
    ) {
      near.send([1, 2, 3], to: one)
    }
    let counted = near.statistics
    try demand(counted.messages > 0 && counted.bytes == 3 * counted.messages, "what was sent is counted as \(counted)")
  }

  func levelIsSupported() throws {
    let before: [Int?] = [near.activeFormatLevel, far.activeFormatLevel]
    try messagesArrive()
    for (old, new) in zip(before, [near.activeFormatLevel, far.activeFormatLevel]) {
      try demand((old == nil) == (new == nil), "the format level is known only at times")
      guard let old, let new else { continue }
      try demand(
        FormatLevel.first <= old && old <= new && new <= FormatLevel.supported,
        "the format level was \(old) and then \(new); it must not decrease, or exceed \(FormatLevel.supported)")
    }
  }

  func deliveriesAnswer() throws {
    let answers = inbox(two, on: near)
    far.register(one, Inbox { [far, two] in far.send($0, to: two) })
    defer { far.unregister(one) }
    try onThreads(4) { thread in
      let questions = Set((0..<50).map { [UInt8(thread), UInt8($0)] })
      try again("all questions are answered", until: { questions.isSubset(of: answers.all) }) {
        for question in questions.subtracting(answers.all) { near.send(question, to: one) }
      }
    }
  }
}
