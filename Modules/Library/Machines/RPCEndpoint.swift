import Borealis
import BorealisSystem
import BorealisTCP

/// What the processes of a cluster say to each other besides the volume's own messages: notices to all, and calls.
///
/// A request is sent once, and so carried out once at most. The caller asks after it until the answer has come: a lost
/// answer is sent again, and a process that has gone holds nobody for longer than the caller's patience.
final class RPCEndpoint: MessageReceiver {
  typealias Listener = @Sendable (_ sender: PeerID, _ body: [UInt8]) -> Void
  typealias Server = @Sendable (_ caller: PeerID, _ body: [UInt8]) async -> [UInt8]
  /// Why a call has no answer.
  enum Failure: Error {
    /// The other process has heard nothing of it.
    case notSent
    /// It may have been carried out.
    case lost
  }
  /// A message with its encoding, so that another attempt to send it does not copy its body again.
  ///
  /// A reply is retried for every probe, on the thread of the connection. If each attempt copied a large body, that
  /// thread would fall behind the probes, and send neither the queued data nor its heartbeats.
  private struct Encoded: Sendable {
    let message: RPCMessage
    let bytes: [UInt8]
    init(_ message: RPCMessage) { (self.message, bytes) = (message, message.encoded) }
  }
  private struct Call: Sendable {
    let peer: PeerID
    /// The request without its body.
    let head: RPCMessage
    let isWanted: @Sendable () -> Bool
    let end: CheckedContinuation<Result<[UInt8], Failure>, Never>
    /// Rounds that are left without a sign of life, how many there are after one, and rounds without a connection.
    var rounds = 0
    var patience = 0
    var unconnected = 0
    var isCancelled = false
    var isSent = false
    /// The request while it waits for room in the outbox, which a large message of somebody else has filled.
    var unsent: Encoded?
  }
  private struct Key: Hashable {
    let caller: PeerID
    let number: UInt64
  }
  private enum Work: Sendable {
    case running(Task<Void, Never>)
    /// The reply, until when it is kept, and from when on it may be sent again.
    case done(Encoded, until: Instant, again: Instant)
  }
  private struct State: Sendable {
    var listeners: [RPCMessage.Topic: Listener] = [:]
    var servers: [RPCMessage.Topic: Server] = [:]
    var calls: [UInt64: Call] = [:]
    var work: [Key: Work] = [:]
    var lastNumber: UInt64 = 0
    /// The number of unreadable messages from each connected peer.
    var dropped: [PeerID: UInt64] = [:]
    var isClosed = false
  }
  /// The length of a round, and how long an answer is kept that its caller has not taken, in milliseconds.
  private static let (round, kept): (UInt64, UInt64) = (100, 30_000)
  /// The milliseconds after which a reply that was not taken is sent again, and how many more for each MiB of it.
  private static let (resendDelay, resendDelayPerMebibyte): (UInt64, UInt64) = (1000, 250)
  /// A connection that was cut is back within so many rounds, unless its process is gone.
  private static let reconnection = 3

  /// Drawn anew by each process, so that nobody takes one that was started again for the one before.
  let peer = PeerID(rawValue: .random(in: 3 << 62 ... .max))
  let transport: any RPCChannel
  private let state = Guarded(State())
  /// Raised when a call begins, and when the endpoint is closed.
  private let called = ThreadSignal()

  /// Takes the transport over, which ends with `close`.
  init(_ transport: any RPCChannel) {
    self.transport = transport
    transport.register(peer, self)
    _ = WorkerThread("rpc") { [self] in
      while !isClosed {
        // Without calls only the replies that were kept have to expire.
        if state.withLock({ $0.calls.isEmpty }) { called.wait(milliseconds: 1000) }
        if !state.withLock({ $0.calls.isEmpty }) { ThreadSignal().wait(milliseconds: Self.round) }
        askAfterCalls()
      }
    }
  }
  var isClosed: Bool { state.withLock { $0.isClosed } }
  /// Ends the connections, the calls that wait, and those that are being served.
  func close() {
    let last = state.withLock { state in
      defer { state = State(isClosed: true) }
      return state
    }
    called.raise()
    transport.unregister(peer)
    transport.stop()
    for call in last.calls.values { call.end.resume(returning: .failure(.lost)) }
    for case .running(let task) in last.work.values { task.cancel() }
  }

  /// The desks of the processes that it is connected to, or that of the one that it has dialled at an address.
  func others(at address: TCPAddress? = nil) -> [PeerID] { transport.peers(at: address).filter { $0.value >> 62 == 3 } }

  // MARK: Releases

  /// Counts a message that this process cannot read, so that `status` shows the mismatch.
  func countDropped(from sender: PeerID) {
    guard transport.isListening(sender) else { return }
    state.withLock { $0.dropped[sender, default: 0] += 1 }
  }
  /// The description of this process for its next report.
  var processReport: ProcessReport {
    let (peers, remote) = (others(), transport.remoteProcesses)
    let counts = state.withLock { state in
      state.dropped = state.dropped.filter { peers.contains($0.key) }
      return state.dropped
    }
    let dropped = peers.map { peer in
      ProcessReport.Dropped(
        peer: peer.value, release: remote[peer]?.release ?? ProcessStatus.currentRelease,
        count: (counts[peer] ?? 0) + (remote[peer]?.unknownMessages ?? 0))
    }
    return ProcessReport(
      release: ProcessStatus.currentRelease, highestFormatLevel: FormatLevel.supported,
      dropped: dropped.filter { $0.count > 0 }, bundleExpiry: transport.bundleExpiry)
  }

  // MARK: Notices

  /// Has `listener` called with each notice of a topic, on a connection's thread; it must not block.
  func listen<Notice: Decodable>(to topic: RPCMessage.Topic, _ listener: @escaping @Sendable (PeerID, Notice) -> Void)
  where Notice: SendableMetatype {
    state.withLock { state in
      state.listeners[topic] = { [self] sender, body in
        if let notice = Notice(json: body) { listener(sender, notice) } else { countDropped(from: sender) }
      }
    }
  }
  /// Tells all processes that it is connected to; a notice may be lost.
  func tell(_ topic: RPCMessage.Topic, _ notice: some Encodable) {
    let message = RPCMessage(kind: .notice, topic: topic, sender: peer, number: 0, body: notice.json)
    for other in others() { send(message, to: other) }
  }

  /// The same for notices that are bytes.
  func listen(to topic: RPCMessage.Topic, bytes listener: @escaping Listener) {
    state.withLock { $0.listeners[topic] = listener }
  }
  /// Tells one process.
  func tell(_ other: PeerID, _ topic: RPCMessage.Topic, bytes: [UInt8]) {
    send(RPCMessage(kind: .notice, topic: topic, sender: peer, number: 0, body: bytes), to: other)
  }

  // MARK: Calls

  /// Has `server` answer the calls of a topic; its task is cancelled with the caller's.
  func serve(_ topic: RPCMessage.Topic, bytes server: @escaping Server) {
    state.withLock { $0.servers[topic] = server }
  }
  /// The same for calls and answers in JSON; one that is not understood gets an empty answer.
  func serve<Request: Decodable & Sendable, Reply: Encodable & Sendable>(
    _ topic: RPCMessage.Topic, _ server: @escaping @Sendable (Request) async -> Reply
  ) {
    serve(topic) { [self] caller, body in
      guard let request = Request(json: body) else {
        countDropped(from: caller)
        return []
      }
      guard topic == .host || topic == .region else { return await server(request).json }
      return await ManagementAudit.$caller.withValue(name(of: caller)) { await server(request).json }
    }
  }
  /// Describes a peer for the audit trail.
  func name(of peer: PeerID) -> String {
    transport.remoteProcesses[peer]?.certificateName.map { "certificate '\($0)'" } ?? "a peer without a certificate"
  }

  /// Calls another process, and waits for as long as that says that it is at work.
  ///
  /// - Parameters:
  ///   - patience: milliseconds for which it may give no sign of life.
  ///   - isWanted: asked ten times a second; where it says no, the call is given up.
  func call(
    _ other: PeerID, _ topic: RPCMessage.Topic, bytes: [UInt8], patience: UInt64 = 5000,
    while isWanted: @escaping @Sendable () -> Bool = { true }
  ) async throws(Failure) -> [UInt8] {
    let number = state.withLock { state in
      state.lastNumber += 1
      return state.lastNumber
    }
    let request = RPCMessage(kind: .request, topic: topic, sender: peer, number: number, body: bytes)
    let result: Result<[UInt8], Failure> = await withTaskCancellationHandler {
      await withCheckedContinuation { end in
        var call = Call(
          peer: other, head: request.answer(.request, from: peer), isWanted: isWanted, end: end,
          isCancelled: Task.isCancelled)
        call.patience = Int(patience / Self.round)
        call.rounds = call.patience
        let isOpen = state.withLock { state in
          if !state.isClosed { state.calls[number] = call }
          return !state.isClosed
        }
        guard isOpen else { return end.resume(returning: .failure(.notSent)) }
        offer(Encoded(request), to: other)
        called.raise()
      }
    } onCancel: {
      state.withLock { $0.calls[number]?.isCancelled = true }
    }
    return try result.get()
  }
  /// The same in JSON; nil where no answer comes that is understood.
  func call<Reply: Decodable>(
    _ other: PeerID, _ topic: RPCMessage.Topic, _ request: some Encodable, patience: UInt64 = 5000,
    while isWanted: @escaping @Sendable () -> Bool = { true }
  ) async -> Reply? {
    guard let bytes = try? await call(other, topic, bytes: request.json, patience: patience, while: isWanted) else {
      return nil
    }
    let reply = Reply(json: bytes)
    // An empty reply means that the peer could not read the request, which the peer counts.
    if reply == nil, !bytes.isEmpty { countDropped(from: other) }
    return reply
  }

  /// Sends a request, or keeps it for the next round where there is a connection without room.
  private func offer(_ request: Encoded, to other: PeerID) {
    let (number, isSent) = (request.message.number, send(request, to: other))
    guard isSent || transport.isListening(other) else { return finish(number, .failure(.notSent)) }
    state.withLock { state in
      state.calls[number]?.isSent = isSent
      state.calls[number]?.unsent = isSent ? nil : request
    }
  }
  private func finish(_ number: UInt64, _ result: Result<[UInt8], Failure>) {
    state.withLock { $0.calls.removeValue(forKey: number) }?.end.resume(returning: result)
  }
  /// Rounds are counted and not time: a process that did not run has heard nothing by its own fault.
  private func askAfterCalls() {
    let now = SystemClock.now
    let calls = state.withLock { state in
      state.work = state.work.filter { if case .done(_, let until, _) = $0.value { now < until } else { true } }
      for number in state.calls.keys { state.calls[number]?.rounds -= 1 }
      return state.calls
    }
    for (number, call) in calls {
      guard let request = call.unsent else { continue }
      if call.rounds < 0 || !call.isWanted() {
        finish(number, .failure(.notSent))
      } else {
        offer(request, to: call.peer)
      }
    }
    // A probe must not overtake its request.
    for (number, call) in calls where call.isSent {
      let isOver = call.rounds < 0 || call.unconnected >= Self.reconnection || !call.isWanted()
      let isSent = send(call.head.answer(call.isCancelled || isOver ? .cancel : .probe, from: peer), to: call.peer)
      let isConnected = isSent || transport.isListening(call.peer)
      state.withLock { $0.calls[number]?.unconnected = isConnected ? 0 : call.unconnected + 1 }
      if isOver { finish(number, .failure(.lost)) }
    }
  }

  // MARK: Applications

  /// Accepts the connections of applications from now on, and gives them exactly this access.
  func acceptApplications(with access: ApplicationAccess) {
    transport.acceptApplications { [self] incoming, mayBeSender in
      guard incoming.to == peer else {
        guard let (header, message) = ApplicationAccess.volumeMessage(incoming.bytes) else { return false }
        return mayBeSender(header.sender) && access.allows(header, message, incoming.to)
      }
      guard let message = RPCMessage(incoming.bytes), mayBeSender(message.sender) else { return false }
      switch message.kind {
      case .notice: access.listeners[message.topic]?(message.sender, message.body)
      case .request: if let server = access.servers[message.topic] { begin(message, on: server) }
      case .probe, .cancel, .taken: handle(message)
      case .reply, .working, .unknown: break
      }
      return false
    }
  }

  // MARK: Messages

  @discardableResult
  private func send(_ message: RPCMessage, to other: PeerID) -> Bool { send(Encoded(message), to: other) }
  private func send(_ encoded: Encoded, to other: PeerID) -> Bool {
    let message = encoded.message
    guard message.isAllowed(at: transport.formatLevel) else { return false }
    // Rows and pages must not delay heartbeats. All messages of one call share a lane, and so stay in order.
    let isBulk = message.topic == .sql || message.topic == .replication
    return transport.send(
      encoded.bytes, to: other, isBulk: isBulk, mayReachApplications: message.mayReachApplications)
  }
  func receive(_ bytes: [UInt8]) {
    guard let message = RPCMessage(bytes) else {
      if let sender = RPCMessage.sender(of: bytes) { countDropped(from: sender) }
      return
    }
    handle(message)
  }
  private func handle(_ message: RPCMessage) {
    let key = Key(caller: message.sender, number: message.number)
    switch message.kind {
    case .notice:
      state.withLock { state in
        // Probes of SQL stand behind large messages, and notices do not.
        for (number, call) in state.calls where call.peer == message.sender && call.head.topic == .sql {
          state.calls[number]?.rounds = call.patience
        }
        return state.listeners[message.topic]
      }?(message.sender, message.body)
    case .request: if let server = state.withLock({ $0.servers[message.topic] }) { begin(message, on: server) }
    case .probe, .cancel:
      switch state.withLock({ $0.work[key] }) {
      case .done(let reply, _, let again) where SystemClock.now >= again: deliver(reply, key)
      case .done: send(message.answer(.working, from: peer), to: key.caller)
      case .running(let task):
        if message.kind == .cancel { task.cancel() }
        send(message.answer(.working, from: peer), to: key.caller)
      case nil: send(message.answer(.unknown, from: peer), to: key.caller)
      }
    case .taken: state.withLock { $0.work[key] = nil }
    case .working, .unknown, .reply: heed(message)
    }
  }
  private func heed(_ message: RPCMessage) {
    let call = state.withLock { state -> Call? in
      guard let call = state.calls[message.number], call.peer == message.sender else { return nil }
      if message.kind == .working { state.calls[message.number]?.rounds = call.patience }
      return call
    }
    guard let call else { return }
    if message.kind == .reply {
      finish(message.number, .success(message.body))
      send(message.answer(.taken, from: peer), to: call.peer)
    } else if message.kind == .unknown {
      finish(message.number, .failure(.lost))
    }
  }
  private func begin(_ request: RPCMessage, on server: @escaping Server) {
    let key = Key(caller: request.sender, number: request.number)
    state.withLock { state in
      guard !state.isClosed else { return }
      state.work[key] = .running(
        Task { [self] in
          var reply = request.answer(.reply, from: peer)
          reply.body = await server(key.caller, request.body)
          deliver(Encoded(reply), key)
        })
    }
  }
  /// Sends a reply, and keeps it until its caller has taken it.
  private func deliver(_ reply: Encoded, _ key: Key) {
    let isSent = send(reply, to: key.caller)
    let now = SystemClock.now
    let delay = Self.resendDelay + Self.resendDelayPerMebibyte * UInt64(reply.bytes.count >> 20)
    let done = Work.done(
      reply, until: now.advanced(byMilliseconds: Self.kept), again: now.advanced(byMilliseconds: isSent ? delay : 0))
    // It may have been taken already.
    state.withLock { if $0.work[key] != nil { $0.work[key] = done } }
  }
}
