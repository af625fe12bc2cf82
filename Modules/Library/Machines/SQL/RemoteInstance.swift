import Borealis
import BorealisSystem

/// A proxy through which the endpoints connect to an instance on another host.
///
/// It is valid until that instance restarts or changes its role. It only opens connections, because the other host
/// controls the instance's lifecycle.
final class RemoteInstance: EngineInstance {
  private struct State: Sendable {
    var statistics = EngineStatistics()
    var position: LSN?
    var sessions: Set<UInt64> = []
    var hasEnded = false
    var address: EngineAddress?
  }
  let name: InstanceIdentifier
  let role: InstanceRole
  let run: UInt64
  let rpc: RPCEndpoint
  /// The RPC endpoint of the instance's host.
  let host: PeerID
  /// For an instance in another Region, a callback that receives the LSN in each reply; nil within this Region.
  ///
  /// Such an LSN is not stored in `position`, because local readers cannot wait for an LSN of another volume.
  private let onPosition: (@Sendable (LSN) -> Void)?
  private let state = Guarded(State())

  init(
    _ instance: HostReport.Instance, of host: PeerID, _ rpc: RPCEndpoint, onPosition: (@Sendable (LSN) -> Void)? = nil
  ) {
    self.onPosition = onPosition
    (name, role, run) = (InstanceIdentifier(instance.name), instance.role, instance.run)
    (self.host, self.rpc) = (host, rpc)
    _ = note(address: instance.address?.value)
  }

  var statistics: EngineStatistics { state.withLock { $0.statistics } }
  /// The highest LSN that the instance has reported in a reply; always nil for an instance in another Region.
  var position: LSN? { state.withLock { $0.position } }
  /// The session numbers of the open connections to the instance.
  var sessions: [UInt64] { state.withLock { $0.sessions.sorted() } }
  var hasEnded: Bool { state.withLock { $0.hasEnded } }
  var address: EngineAddress? { state.withLock { $0.address } }
  /// Records where the instance listens, and returns whether that has changed, as when a reader's server is replaced.
  func note(address: EngineAddress?) -> Bool {
    state.withLock { state in
      defer { state.address = address }
      return state.address != address
    }
  }
  func note(connections: Int) { state.withLock { $0.statistics.connections = connections } }
  func note(_ position: LSN) {
    if let onPosition { return onPosition(position) }
    if position > .zero { state.withLock { $0.position = max($0.position ?? .zero, position) } }
  }
  func forget(session: UInt64) { _ = state.withLock { $0.sessions.remove(session) } }
  /// Invalidates all connections to the instance, and abandons their pending calls.
  func terminate() { state.withLock { ($0.hasEnded, $0.sessions) = (true, []) } }

  func connect() async throws(SQLError) -> any SQLConnection {
    let session = UInt64.random(in: 1...UInt64.max)
    _ = state.withLock { $0.sessions.insert(session) }
    let connection = RemoteConnection(to: self, session: session)
    try await connection.open()
    return connection
  }
  func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool {
    if lsn <= position ?? .zero { return true }
    let call = SQLCall(
      step: .wait, session: 0, number: lsn.value, texts: [name.name],
      values: [.integer(Int64(clamping: timeoutMilliseconds))])
    let bytes = try? await rpc.call(host, .sql, bytes: call.encoded) { [self] in !hasEnded }
    // The reply's `count` is 1 if the instance has reached `lsn` before the timeout, and otherwise 0.
    guard bytes.flatMap({ SQLReply($0, of: name, to: nil) })?.count == 1 else { return false }
    note(lsn)
    return true
  }

  func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) { if hasEnded { throw notLocalError } }
  func attach(_ storage: EngineStorage) async throws(EngineError) {
    storage.close()
    throw notLocalError
  }
  private var notLocalError: EngineError { EngineError(.terminated, name, "the instance is not on this host") }
  func resize(to capacity: InstanceCapacity) async {}
  func drain(timeoutMilliseconds: UInt64) async -> Bool { true }
  func stop() async { terminate() }
  func inject(_ fault: EngineFault) {}
}
