import Borealis
import BorealisSystem
import BorealisTCP

/// Provides broadcasts and remote procedure calls between processes, alongside the messages of the volume protocol.
///
/// A request is sent only once, so it is executed at most once. The caller sends probes until the reply arrives. The
/// server answers a probe with `working` while the call is in progress, with `unknown` if it has no record of the call,
/// or by repeating a lost reply. A call fails if the server stops responding for the duration of the call's timeout. A
/// one-way message, which may be lost, is called a *notice*.
final class RPCEndpoint: MessageReceiver {
  typealias Listener = @Sendable (_ sender: PeerID, _ body: [UInt8]) -> Void
  typealias Server = @Sendable (_ caller: PeerID, _ body: [UInt8]) async -> [UInt8]
  /// The reason why a call has no reply.
  enum Failure: Error {
    /// The other process has not received the request.
    case notSent
    /// The request may have been executed.
    case lost
  }
  /// A message with its encoding, so that another attempt to send it does not copy its body again.
  ///
  /// A reply that does not fit in the send queue is retried for every probe, on the thread of the connection. If each
  /// attempt copied a large body, that thread would fall behind the probes, and send neither the queued data nor its
  /// heartbeats.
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
    /// The probe rounds left until the call times out.
    ///
    /// Each `working` response resets it to `timeoutRounds`, and for a SQL call so does any notice from the peer.
    var rounds = 0
    var timeoutRounds = 0
    /// The number of consecutive probe rounds without a connection.
    var unconnected = 0
    var isCancelled = false
    var isSent = false
    /// The request, while it cannot be sent because another large message fills the send queue.
    var unsent: Encoded?
  }
  private struct Key: Hashable {
    let caller: PeerID
    let number: UInt64
  }
  private enum Work: Sendable {
    case running(Task<Void, Never>)
    /// The reply, the time at which it is discarded, and the earliest time at which it is sent again.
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
  /// The interval between a call's probes (a *probe round*), and the time for which an unacknowledged reply is kept, in
  /// milliseconds.
  private static let (round, kept): (UInt64, UInt64) = (100, 30_000)
  /// The delay before an unacknowledged reply is sent again, and the additional delay per MiB, in milliseconds.
  private static let (resendDelay, resendDelayPerMebibyte): (UInt64, UInt64) = (1000, 250)
  /// The number of consecutive probe rounds without a connection after which a call fails.
  ///
  /// This is enough time to restore a broken connection if the peer is still running.
  private static let reconnection = 3

  /// This endpoint's ID, which is random so that a restarted process is not mistaken for its predecessor.
  ///
  /// Its two highest bits are set, which distinguishes RPC endpoints from other peers.
  let peer = PeerID(rawValue: .random(in: 3 << 62 ... .max))
  let transport: any RPCChannel
  private let state = Guarded(State())
  /// Raised when a call begins, and when the endpoint is closed.
  private let called = ThreadSignal()
  private let inbox = RPCInbox()

  /// Creates an endpoint that owns `transport` and stops it in `close`.
  init(_ transport: any RPCChannel) {
    self.transport = transport
    inbox.start { [self] in handle($0) }
    transport.register(peer, self)
    _ = WorkerThread("rpc") { [self] in
      while !isClosed {
        // Without calls, the thread only has to discard expired replies, so it wakes less often.
        if state.withLock({ $0.calls.isEmpty }) { called.wait(milliseconds: 1000) }
        if !state.withLock({ $0.calls.isEmpty }) { ThreadSignal().wait(milliseconds: Self.round) }
        probeCalls()
      }
    }
  }
  var isClosed: Bool { state.withLock { $0.isClosed } }
  /// Closes the connections, fails the outgoing calls, and cancels the calls that are being served.
  func close() {
    let last = state.withLock { state in
      defer { state = State(isClosed: true) }
      return state
    }
    called.raise()
    inbox.close()
    transport.unregister(peer)
    transport.stop()
    for call in last.calls.values { call.end.resume(returning: .failure(.lost)) }
    for case .running(let task) in last.work.values { task.cancel() }
  }

  /// Returns the RPC endpoints of all connected processes, or only that of the process at `address`.
  func others(at address: TCPAddress? = nil) -> [PeerID] { transport.peers(at: address).filter { $0.value >> 62 == 3 } }

  // MARK: Unreadable messages

  /// Counts a message that this process cannot decode, so that `borealis status` can show that the sender may run an
  /// incompatible release.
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

  /// Registers a listener for the JSON notices of a topic; it must not block, because other messages wait for it.
  func listen<Notice: Decodable>(to topic: RPCMessage.Topic, _ listener: @escaping @Sendable (PeerID, Notice) -> Void)
  where Notice: Sendable {
    let decoder = NoticeDecoder<Notice>()
    state.withLock { state in
      state.listeners[topic] = { [self] sender, body in
        guard let notice = decoder.decode(body, from: sender) else { return countDropped(from: sender) }
        listener(sender, notice)
      }
    }
  }
  /// Broadcasts a notice to all connected processes, without a guarantee of delivery.
  func broadcast(_ topic: RPCMessage.Topic, _ notice: some Encodable) { broadcast(topic, json: notice.json) }
  /// Broadcasts a notice, which is encoded only if it has a recipient.
  func broadcast(_ topic: RPCMessage.Topic, json: @autoclosure () -> [UInt8], except excluded: [PeerID] = []) {
    let recipients: [PeerID] = others().filter { !excluded.contains($0) }
    guard !recipients.isEmpty else { return }
    let message = Encoded(RPCMessage(kind: .notice, topic: topic, sender: peer, number: 0, body: json()))
    for other in recipients { _ = send(message, to: other) }
  }

  /// Registers a listener for the binary notices of a topic; it runs on a connection's thread and must not block.
  func listen(to topic: RPCMessage.Topic, bytes listener: @escaping Listener) {
    state.withLock { $0.listeners[topic] = listener }
  }
  /// Sends a binary notice to one process.
  func notify(_ other: PeerID, _ topic: RPCMessage.Topic, bytes: [UInt8]) {
    send(RPCMessage(kind: .notice, topic: topic, sender: peer, number: 0, body: bytes), to: other)
  }

  // MARK: Calls

  /// Registers the handler for the calls of a topic; its task is canceled if the caller's task is.
  func serve(_ topic: RPCMessage.Topic, bytes server: @escaping Server) {
    state.withLock { $0.servers[topic] = server }
  }
  /// Registers a handler for JSON calls; a request that cannot be decoded gets an empty reply.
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

  /// Calls another process, and waits for as long as it reports that the call is in progress.
  ///
  /// - Parameters:
  ///   - timeoutMilliseconds: The longest time without a response from the other process, in milliseconds.
  ///   - isWanted: Polled ten times a second. If it returns false, the call is abandoned.
  func call(
    _ other: PeerID, _ topic: RPCMessage.Topic, bytes: [UInt8], timeoutMilliseconds: UInt64 = 5000,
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
        call.timeoutRounds = Int(timeoutMilliseconds / Self.round)
        call.rounds = call.timeoutRounds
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
  /// Makes a JSON call, and returns nil if the call fails or its reply cannot be decoded.
  func call<Reply: Decodable>(
    _ other: PeerID, _ topic: RPCMessage.Topic, _ request: some Encodable, timeoutMilliseconds: UInt64 = 5000,
    while isWanted: @escaping @Sendable () -> Bool = { true }
  ) async -> Reply? {
    guard
      let bytes = try? await call(
        other, topic, bytes: request.json, timeoutMilliseconds: timeoutMilliseconds, while: isWanted)
    else {
      return nil
    }
    let reply = Reply(json: bytes)
    // An empty reply means that the peer could not read the request. The peer has counted that, so it is not counted
    // here.
    if reply == nil, !bytes.isEmpty { countDropped(from: other) }
    return reply
  }

  /// Sends a request, or keeps it for the next round if the connection's send queue is full.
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
  /// Runs one probe round: discards expired replies, retries unsent requests, and probes or fails the other calls.
  ///
  /// Timeouts count rounds instead of elapsed time, so that a suspension of this process does not expire its calls.
  private func probeCalls() {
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
    // Probe only the calls whose request has been sent. The server would answer a probe that precedes the request with
    // `unknown`, which fails the call.
    for (number, call) in calls where call.isSent {
      let isOver = call.rounds < 0 || call.unconnected >= Self.reconnection || !call.isWanted()
      let isSent = send(call.head.answer(call.isCancelled || isOver ? .cancel : .probe, from: peer), to: call.peer)
      let isConnected = isSent || transport.isListening(call.peer)
      state.withLock { $0.calls[number]?.unconnected = isConnected ? 0 : call.unconnected + 1 }
      if isOver { finish(number, .failure(.lost)) }
    }
  }

  // MARK: Applications

  /// Accepts the connections of applications from now on, and restricts their messages to what `access` allows.
  ///
  /// The filter's result says whether the transport delivers a message. It is false for all RPC messages, because the
  /// filter itself handles them, with the listeners and servers of `access` instead of this endpoint's own.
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
    return transport.send(
      encoded.bytes, to: other, isBulk: message.isBulk, mayReachApplications: message.mayReachApplications)
  }
  func receive(_ bytes: [UInt8]) {
    guard let message = RPCMessage(bytes) else {
      if let sender = RPCMessage.sender(of: bytes) { countDropped(from: sender) }
      return
    }
    let isIgnored = message.kind == .notice && state.withLock { $0.listeners[message.topic] == nil }
    if message.isBulk || isIgnored { handle(message) } else { inbox.add(message) }
  }
  private func handle(_ message: RPCMessage) {
    let key = Key(caller: message.sender, number: message.number)
    switch message.kind {
    case .notice:
      state.withLock { state in
        // Probes of SQL calls can queue behind large messages, so a notice from the peer also resets their timeout.
        for (number, call) in state.calls where call.peer == message.sender && call.head.topic == .sql {
          state.calls[number]?.rounds = call.timeoutRounds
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
    case .working, .unknown, .reply: handleResponse(message)
    }
  }
  private func handleResponse(_ message: RPCMessage) {
    let call = state.withLock { state -> Call? in
      guard let call = state.calls[message.number], call.peer == message.sender else { return nil }
      if message.kind == .working { state.calls[message.number]?.rounds = call.timeoutRounds }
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
  /// Sends a reply, and keeps it until the caller acknowledges it or `kept` milliseconds have passed.
  private func deliver(_ reply: Encoded, _ key: Key) {
    let isSent = send(reply, to: key.caller)
    let now = SystemClock.now
    let delay = Self.resendDelay + Self.resendDelayPerMebibyte * UInt64(reply.bytes.count >> 20)
    let done = Work.done(
      reply, until: now.advanced(byMilliseconds: Self.kept), again: now.advanced(byMilliseconds: isSent ? delay : 0))
    // The entry is gone if the caller has already acknowledged the reply, and must then not be added again.
    state.withLock { if $0.work[key] != nil { $0.work[key] = done } }
  }
}
