import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem

/// The part of a `Platform` that starts and reaches the process of a cluster directory; all calls block.
protocol ClusterProcesses {
  func processState(in directory: String) -> ClusterLease.State
  /// Starts the process in a session of its own, and waits until it takes requests or `isWanted` returns false.
  func startProcess(in directory: String, program: String, options: [String], while isWanted: () -> Bool) throws
  func kill(process: Int32)

  /// Sends a request, and returns the status in its reply, if there is one.
  @discardableResult
  func send(_ request: ManagementRequest, to directory: String, within seconds: Int) throws -> ClusterStatus?
  func perform(_ operation: ManagementOperation, in directory: String) throws -> [String: String]

  /// Passes the requests for a directory to `forward`, which has another machine `deliver` them.
  func openTunnel(in directory: String, forward: @escaping @Sendable (String) throws -> [String]) throws -> any Tunnel
  func deliver(_ line: String, to directory: String) throws -> [String]
}

protocol Tunnel: Sendable {
  func stop()
}

extension ControlTunnel: Tunnel {}

extension SystemPlatform {
  func processState(in directory: String) -> ClusterLease.State { ClusterLease.state(of: directory) }
  func startProcess(in directory: String, program: String, options: [String], while isWanted: () -> Bool) throws {
    let logPath: String = directory + "/up.log"
    rename(logPath, logPath + ".1")
    let log = open(logPath, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    guard log >= 0 else { throw ControlError("cannot write \(logPath): \(Files.reason())") }
    defer { close(log) }
    let (scopes, arguments) = (ClusterScopes.enabled, ["up", directory] + options)
    var up = scopes?.program(program, arguments, for: directory) ?? .inheriting(program, arguments)
    up.environment = MachineCaches.variables + up.environment
    up.files = (nil, log, log)
    up.signalAtDeath = 0
    let child = try ChildProcess(up, failing: SystemError.self)
    while isWanted(), (try? ControlClient(directory: directory)) == nil {
      guard child.ending == nil else {
        let lines = Files.text(of: logPath)?.split(separator: "\n").suffix(6).joined(separator: " ") ?? ""
        throw ControlError("its process has exited; \(logPath) ends with: \(lines.suffix(1000))")
      }
      sleep(milliseconds: 50)
    }
    // systemd delays a new scope while the service's unit is stopping, and would start the cluster afterwards.
    if scopes != nil { _ = child.whileRunning { if ClusterScopes.isWaiting($0) { kill(process: $0) } } }
  }
  func kill(process: Int32) { _ = ProcessTree.signal(process, SIGKILL) }

  func send(_ request: ManagementRequest, to directory: String, within seconds: Int) throws -> ClusterStatus? {
    let isStop: Bool = if case .stop = request { true } else { false }
    var found: ClusterStatus?
    try ControlClient(directory: directory, duringStart: isStop, seconds: seconds)
      .ask(ControlRequest(request), within: seconds) { if case .status(let status) = $0 { found = status } }
    return found
  }
  func perform(_ operation: ManagementOperation, in directory: String) throws -> [String: String] {
    try ControlClient(directory: directory).perform(operation)
  }

  func openTunnel(in directory: String, forward: @escaping @Sendable (String) throws -> [String]) throws -> any Tunnel {
    try ControlTunnel(in: directory, forward: forward)
  }
  func deliver(_ line: String, to directory: String) throws -> [String] {
    try ControlTunnel.deliver(line, to: directory)
  }
}
