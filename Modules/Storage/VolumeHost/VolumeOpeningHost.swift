import BorealisCore
import BorealisMetadataStore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire
import Synchronization

/// Drives the state machine that creates or recovers a volume, and blocks the calling thread until it has a result.
///
/// It fails before the timeout if nodes keep reporting full or failed disks, because such a problem lasts until an
/// operator resolves it.
final class VolumeOpeningHost<Machine: OpeningMachine & ~Copyable>: MessageReceiver {
  private let machine: Mutex<Machine>
  private let transport: any Transport
  private let isCancelled: @Sendable () -> Bool
  private let signal = ThreadSignal()

  init(_ machine: consuming sending Machine, on access: VolumeAccess) {
    self.machine = Mutex(machine)
    transport = access.transport
    isCancelled = access.isOpeningCancelled
  }

  func receive(_ bytes: [UInt8]) {
    var out: [Outgoing] = []
    let isDone = machine.withLock { machine in
      machine.receive(bytes, now: SystemClock.now, into: &out)
      return machine.outcome != nil || machine.failure != nil
    }
    send(out)
    if isDone { signal.raise() }
  }

  /// Blocks until the volume is open, the attempt fails, or the timeout expires.
  ///
  /// After three seconds, it periodically calls `onWait` with the nodes for which it is waiting. The deadline of
  /// `rebuild` replaces the timeout.
  func run(
    as instance: PeerID, timeoutMilliseconds: UInt64, rebuild: RebuildDriver? = nil, onWait: ([NodeID]) -> Void
  ) throws(VolumeError) -> OpenedVolume {
    var nextReport = SystemClock.now.advanced(byMilliseconds: 3000)
    transport.register(instance, self)
    defer { transport.unregister(instance) }
    var deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    var refusedSince: Instant?
    var out: [Outgoing] = []
    machine.withLock { $0.start(now: SystemClock.now, into: &out) }
    while true {
      send(out)
      out.removeAll(keepingCapacity: true)
      let (outcome, failure, progress, refusals) = machine.withLock {
        ($0.outcome, $0.failure, $0.progress, $0.refusals)
      }
      if let outcome { return outcome }
      if let failure { throw failure }
      if isCancelled() { throw VolumeError(.unavailable, operation: "open", detail: "the start was cancelled") }
      if let rebuild {
        try serve(rebuild, into: &out)
        deadline = rebuild.deadline
      }
      if SystemClock.now >= nextReport {
        nextReport = SystemClock.now.advanced(byMilliseconds: 500)
        onWait(machine.withLock { $0.awaitedNodes })
      }
      refusedSince = refusals.isEmpty ? nil : refusedSince ?? SystemClock.now
      if let since = refusedSince,
        SystemClock.now >= min(deadline, since.advanced(byMilliseconds: refusalMilliseconds))
      {
        throw VolumeError(
          .unavailable, operation: "open", isFull: refusals.areFull, detail: "\(refusals.description); \(progress)",
          advice: refusals.advice)
      }
      if SystemClock.now >= deadline {
        let (state, advice) = machine.withLock { $0.diagnosis }
        let cause =
          rebuild.map { "recovery has made no progress for \($0.timeoutMilliseconds) ms" }
          ?? "recovery timed out after \(timeoutMilliseconds) ms"
        var error = VolumeError(
          .unavailable, operation: "open", detail: "\(cause); last state: \(state)", advice: advice)
        error.isLate = true
        throw error
      }
      if !signal.wait(milliseconds: 5) { machine.withLock { $0.tick(now: SystemClock.now, into: &out) } }
    }
  }

  /// Records the declaration when the recovery asks for that, and throws if it has refused the declaration.
  private func serve(_ rebuild: RebuildDriver, into out: inout [Outgoing]) throws(VolumeError) {
    if let nodes = machine.withLock({ $0.awaitsRecording ? $0.nodesToRecord : nil }) {
      try rebuild.record(nodes)
      machine.withLock { $0.declarationWasRecorded(into: &out) }
    }
    guard rebuild.isCheckDue else { return }
    let (confirmed, refusal, diagnosis) = machine.withLock { ($0.confirmedCopies, $0.refusal, $0.diagnosis) }
    guard rebuild.check(confirmedCopies: confirmed, refusal: refusal) else { return }
    var error = VolumeError(
      .unavailable, operation: "open", detail: "the declaration was refused; \(diagnosis.state)",
      advice: diagnosis.advice)
    error.rebuildRefusal = refusal
    throw error
  }

  /// The time for which disk errors may persist before the attempt fails.
  private var refusalMilliseconds: UInt64 { 3000 }
  /// The volume epoch that fenced this attempt, if any.
  var refusedFor: VolumeEpoch? { machine.withLock { $0.refusedFor } }

  private func send(_ out: [Outgoing]) {
    for message in out { transport.send(message.bytes, to: message.to) }
  }
}

/// The common interface of `VolumeCreation` and `VolumeRecovery`.
protocol OpeningMachine: ~Copyable, Sendable {
  mutating func start(now: Instant, into out: inout [Outgoing])
  mutating func receive(_ bytes: [UInt8], now: Instant, into out: inout [Outgoing])
  mutating func tick(now: Instant, into out: inout [Outgoing])
  var outcome: OpenedVolume? { get }
  var failure: VolumeError? { get }
  var refusedFor: VolumeEpoch? { get }
  var progress: String { get }
  var diagnosis: (state: String, advice: String?) { get }
  var refusals: DiskRefusals { get }
  var awaitedNodes: [NodeID] { get }
  var awaitsRecording: Bool { get }
  var nodesToRecord: [NodeID] { get }
  mutating func declarationWasRecorded(into out: inout [Outgoing])
  var confirmedCopies: Int { get }
  var refusal: RebuildRefusal? { get }
}

extension VolumeRecovery: OpeningMachine {}
extension VolumeCreation: OpeningMachine {
  var awaitedNodes: [NodeID] { [] }
  var awaitsRecording: Bool { false }
  var nodesToRecord: [NodeID] { [] }
  func declarationWasRecorded(into out: inout [Outgoing]) {}
  var confirmedCopies: Int { 0 }
  var refusal: RebuildRefusal? { nil }
  var diagnosis: (state: String, advice: String?) { (progress, nil) }
}
