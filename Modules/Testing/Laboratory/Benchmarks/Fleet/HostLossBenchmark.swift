import Borealis
import BorealisControl
import BorealisService
import BorealisSystem
import Foundation

/// Repeatedly freezes the writer's machine, and measures how long clients of the other machines cannot commit.
struct HostLossBenchmark {
  let engine: String
  let targetSeconds: Int
  let runs: Int
  /// The maximum duration of the load before a failure.
  let loadMilliseconds: UInt64
  let interruption: Interruption

  func run(in directory: String) throws -> Measurement {
    let machines = try ThreeMachines(engine: engine, in: directory, interruption)
    defer { machines.end() }
    for i in 0..<3 { try machines.start(i) }
    var writer = try machines.waitUntilHealthy()
    try Ledger.create(through: machines.host(writer))
    let ledger = Ledger(hosts: (0..<3).map(machines.host))
    defer { ledger.stop() }
    var outages: [UInt64] = []
    for run in 0..<runs {
      if run > 0 {
        try machines.start(writer)
        _ = try machines.waitUntilHealthy()
      }
      _ = try machines.wait(for: "every client commits") { [now = ledger.mark()] in ledger.recovery(since: now) }
      let length = PostgreSQLBenchmarks.loadMilliseconds(before: run, of: runs, longest: loadMilliseconds)
      let end = SystemClock.now.advanced(byMilliseconds: length)
      while SystemClock.now < end, !interruption.isRaised { usleep(10_000) }
      writer = try machines.waitUntilHealthy()
      let lostAt = SystemClock.now
      machines.freeze(writer)
      // Only statements that begin after the freeze count, because the reply to an earlier one may already be in
      // flight.
      let recovery = try machines.wait(for: "the clients of the other hosts commit") { [now = ledger.mark()] in
        ledger.recovery(since: now, without: writer)
      }
      outages.append(recovery.nanoseconds(since: lostAt))
      printToStderr("failure \(run + 1) of \(runs), machine \(writer + 1): \(outages[run] / 1_000_000) ms")
      machines.kill(writer)
    }
    ledger.stop()
    let (acknowledged, times) = (try ledger.audit(through: machines.host((writer + 1) % 3)), Latencies(outages))
    return Measurement(
      name: "host-lost-" + engine, value: times.microseconds(0.95) / 1000, unit: "ms",
      target: "< \(targetSeconds * 1000) ms (p95)",
      note: note(
        "p50 %.0f ms, slowest %.0f ms; %d runs, each after up to %.0f s of load, until all clients of the other "
          + "hosts have committed; %d rows acknowledged, 0 lost", times.microseconds(0.5) / 1000,
        times.microseconds(1) / 1000, runs, Double(loadMilliseconds) / 1000, acknowledged))
  }
}

/// Emulates three machines on the loopback interface, each with a storage node, a host, a failover controller and an
/// etcd member.
private final class ThreeMachines {
  private enum Port: Int, CaseIterable { case node, host, etcd, etcdPeer }

  private let engine: String
  private let directory: String
  private let interruption: Interruption
  private var ports: [UInt16] = []
  /// The processes of each machine, its host first.
  private var processes: [[FleetProcess]] = [[], [], []]

  init(engine: String, in directory: String, _ interruption: Interruption) throws {
    (self.engine, self.directory, self.interruption) = (engine, directory, interruption)
    // Database servers that run as another user must be able to traverse the directory.
    try Files.makeDirectory(directory, mode: 0o711)
    // The ports are below the kernel's ephemeral range, so that no outgoing connection takes one while its emulated
    // machine is down.
    let free = (20_000..<UInt16(30_000)).shuffled().lazy.filter { ListeningAddress.isFree("127.0.0.1", $0) }
    for port in free {
      ports.append(port)
      if ports.count == 3 * Port.allCases.count { return }
    }
    throw BenchError("not enough loopback ports are free")
  }
  /// The directory of a machine's host.
  func host(_ machine: Int) -> String { "\(directory)/host-\(machine + 1)" }
  private func address(_ port: Port, _ machine: Int) -> String { "127.0.0.1:\(ports[3 * port.rawValue + machine])" }
  private func all(_ port: Port) -> String { (0..<3).map { address(port, $0) }.joined(separator: ",") }

  func start(_ i: Int) throws {
    let (name, client, peer) = ("m\(i + 1)", "http://" + address(.etcd, i), "http://" + address(.etcdPeer, i))
    let members = (0..<3).map { "m\($0 + 1)=http://" + address(.etcdPeer, $0) }.joined(separator: ",")
    // etcd 3.4 starts on arm64 only if this variable is set.
    #if arch(arm64)
      let environment = ["ETCD_UNSUPPORTED_ARCH=arm64"]
    #else
      let environment: [String] = []
    #endif
    let etcd = [
      "--name", name, "--data-dir", "\(directory)/etcd-\(i + 1)", "--initial-cluster", members, "--listen-peer-urls",
      peer, "--initial-advertise-peer-urls", peer, "--listen-client-urls", client, "--advertise-client-urls", client,
      "--heartbeat-interval", "50", "--election-timeout", "500",
    ]
    let cluster = ["--nodes", all(.node), "--etcd", all(.etcd)]
    processes[i] = [try FleetProcess(etcd, program: FleetProcess.installed("etcd") ?? "etcd", environment: environment)]
    for arguments in [
      ["node", "\(directory)/node-\(i + 1)", "--listen", address(.node, i), "--zone", name], ["control"] + cluster,
      ["host", host(i), "--host-name", name, "--listen", address(.host, i), "--engine", engine] + cluster,
    ] { processes[i].insert(try FleetProcess(arguments), at: 0) }
  }
  func freeze(_ machine: Int) {
    for process in processes[machine] { process.freeze() }
    processes[machine].first?.freezeDescendants()
  }
  /// Emulates a power failure by killing the processes of a machine and removing its mounts.
  func kill(_ machine: Int) {
    for process in processes[machine] { process.kill() }
    processes[machine] = []
    let points = (Files.text(of: "/proc/self/mounts") ?? "").split(separator: "\n").compactMap { line in
      line.split(separator: " ").dropFirst().first?.replacingOccurrences(of: "\\040", with: " ")
    }
    for point in points where point.hasPrefix(host(machine) + "/") {
      let program = Program(path: FleetProcess.installed("fusermount3") ?? "", arguments: ["-u", "-z", point])
      _ = try? ChildProcess.run(program, milliseconds: 10_000, failing: SystemError.self)
    }
  }
  func end() {
    // Hosts get time to stop gracefully, because database servers that are killed leave shared memory behind.
    let hosts = processes.compactMap(\.first)
    for host in hosts { host.terminate() }
    for host in hosts { host.kill(after: 10_000) }
    for i in 0..<3 { kill(i) }
    Files.removeAll(directory)
  }

  /// Polls `find` until it returns a value, and adds the recent output of the hosts to a failure.
  func wait<T>(for what: String, everyMilliseconds pause: UInt32 = 10, _ find: () -> T?) throws -> T {
    do {
      return try interruption.wait(for: what, everyMilliseconds: pause) {
        for process in processes.joined() { try process.check() }
        return find()
      }
    } catch let error as BenchError where !interruption.isRaised {
      throw BenchError(([error.description] + processes.compactMap(\.first?.recentOutput)).joined(separator: "\n"))
    }
  }
  /// Waits until all nodes run and each host has an available instance, and returns the writer's machine.
  func waitUntilHealthy() throws -> Int {
    try wait(for: "all hosts and nodes are up", everyMilliseconds: 100) {
      var found: ClusterStatus?
      _ = try? ControlClient(directory: host(0)).ask(ControlRequest("status"), within: 10) {
        if case .status(let status) = $0 { found = status }
      }
      guard let status = found, status.hostTroubles == nil, status.nodes.allSatisfy(\.isRunning),
        status.instances.count(where: \.isAvailable) == 3
      else { return nil }
      let writers = status.instances.filter(\.isWriter).map(\.identifier)
      return (0..<3).first { writers == ["demo-m\($0 + 1)-1"] }
    }
  }
}

/// Clients that insert single rows through each host's writer endpoint, and record the outcomes.
private final class Ledger: Sendable {
  private struct ClientHistory: Sendable {
    /// The mark (see `mark()`) that was current when the client's last acknowledged statement began.
    ///
    /// `at` is the time at which the client's first statement under that mark was acknowledged.
    var recovery: (mark: Int, at: Instant)?
    var acknowledged: [Int64] = []
    /// The rows that were reported as not committed.
    var refused: [Int64] = []
  }
  private struct State: Sendable {
    var histories = [ClientHistory](repeating: ClientHistory(), count: 3 * Ledger.clientsOfHost)
    var mark = 0
    var lastRow: Int64 = 0
    var threads: [WorkerThread] = []
    var isStopped = false
  }
  private static let clientsOfHost = 2
  private let state = Guarded(State())

  static func create(through host: String) throws {
    let sql = "CREATE TABLE ledger (id BIGINT PRIMARY KEY, entry TEXT)"
    try ControlClient(directory: host).ask(ControlRequest("sql", ["sql": sql]))
  }
  init(hosts: [String]) {
    let threads = (0..<3 * Self.clientsOfHost).map { i in
      WorkerThread("ledger") { [self] in write(as: i, through: hosts[i / Self.clientsOfHost]) }
    }
    state.withLock { $0.threads = threads }
  }
  func stop() {
    let threads = state.withLock { state in
      defer { (state.isStopped, state.threads) = (true, []) }
      return state.threads
    }
    for thread in threads { thread.join() }
  }

  /// Returns a new mark, which distinguishes statements that begin after this call from earlier ones.
  func mark() -> Int {
    state.withLock { state in
      state.mark += 1
      return state.mark
    }
  }
  /// Returns the time by which every client had committed a statement begun after the mark, or nil if any client has
  /// not done so yet; the clients of `host` are ignored.
  func recovery(since mark: Int, without host: Int? = nil) -> Instant? {
    let times = state.withLock { $0.histories.map(\.recovery) }.enumerated().filter {
      $0.offset / Self.clientsOfHost != host
    }
    return times.allSatisfy { $0.element?.mark == mark } ? times.compactMap { $0.element?.at }.max() : nil
  }

  private func write(as number: Int, through host: String) {
    var client: ControlClient?
    while !state.withLock({ $0.isStopped }) {
      client = client ?? (try? ControlClient(directory: host))
      let (row, mark) = state.withLock { state in
        state.lastRow += 1
        return (state.lastRow, state.mark)
      }
      let request = ControlRequest(
        "sql", ["sql": "INSERT INTO ledger VALUES ($1, $2)"],
        parameters: [.integer(row), .text(String(repeating: "\(row % 10)", count: 100))])
      var isRefused = false
      let answer = try? client?.ask(request, within: 60) {
        if case .error(_, _, let isOutcomeUnknown, _) = $0 { isRefused = !isOutcomeUnknown }
      }
      state.withLock { [isRefused] state in
        if isRefused { state.histories[number].refused.append(row) }
        guard answer != nil else { return }
        state.histories[number].acknowledged.append(row)
        if state.histories[number].recovery?.mark != mark { state.histories[number].recovery = (mark, SystemClock.now) }
      }
      guard answer == nil else { continue }
      client = nil
      usleep(20_000)
    }
  }

  /// Returns the number of acknowledged rows, and throws if one is missing or a rejected row is present.
  func audit(through host: String) throws -> Int {
    var found: Set<Int64> = []
    try ControlClient(directory: host).ask(ControlRequest("sql", ["sql": "SELECT id FROM ledger"])) { reply in
      guard case .rows(let rows) = reply else { return }
      for case .integer(let id) in rows.joined() { found.insert(id) }
    }
    let histories = state.withLock { $0.histories }
    let acknowledged = histories.flatMap(\.acknowledged)
    let (lost, unwanted) = (
      acknowledged.filter { !found.contains($0) }, histories.flatMap(\.refused).filter(found.contains)
    )
    guard lost.isEmpty, unwanted.isEmpty else {
      throw BenchError(
        """
        \(lost.count) acknowledged rows are missing (\(lost.prefix(5))), and \(unwanted.count) rejected rows are \
        present (\(unwanted.prefix(5)))
        """)
    }
    return acknowledged.count
  }
}
