#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisService
  import BorealisSystem
  import Foundation

  /// Starts, updates and stops the host processes of one machine, as the leader's orders say.
  ///
  /// Each host has a directory in the agent's folder `hosts`. One thread of the agent manages the host while it runs or
  /// is being stopped. If the host's order has a `file`, which is its `cluster.json`, the host must run, and otherwise
  /// it must stop. A host without an order is deleted.
  final class MachineHosts: Sendable {
    private struct State: Sendable {
      var orders: [String: MachineOrders.Host] = [:]
      var authority: [String: String] = [:]
      var threads: [String: any Signal] = [:]
      var reports: [String: MachineReport.Host] = [:]
      /// When each start in progress began.
      var starts: [String: ContinuousClock.Instant] = [:]
      /// The last result of `describe` for each host, which the leader keeps asking for, and the files behind it.
      var descriptions: [String: (texts: [String?], reply: MachineReply)] = [:]
      var isStopped = false
    }
    /// The size at which `files(of:besides:)` ends its reply; the leader then asks for the rest.
    private static let replyBytesMax = 8 << 20

    private let folder: String
    private let program: String
    private let machines: MachineReports
    private let changed: any Signal
    private let state = Guarded(State())
    private let sampler = SystemSampler()
    private let comparisons: ComparisonJobs

    /// Finds the hosts that an earlier agent has left running, so that they get clients before any orders arrive.
    init(in directory: String, program: String, _ machines: MachineReports, changed: any Signal) throws {
      folder = directory + "/hosts"
      self.program = program
      comparisons = ComparisonJobs(program: program)
      self.machines = machines
      self.changed = changed
      try Files.makeDirectory(folder, mode: 0o711)
      for name in Files.names(in: folder) where process(name).exists {
        // If a host's addresses cannot be read, it gets no clients until orders arrive.
        guard let network = try? ManagedNetwork.load(from: process(name).directory) else { continue }
        var report = MachineReport.Host(name: name, network: network.prefix, isRunning: true)
        report.ports = ports(of: name)
        state.withLock { $0.reports[name] = report }
      }
    }

    var reports: [MachineReport.Host] { state.withLock { $0.reports.values.sorted { $0.name < $1.name } } }
    var problems: [String] {
      reports.compactMap { host in host.failure.map { "host \(host.name) cannot start: \($0)" } }
    }
    var isAnyOrderedToRun: Bool { state.withLock { $0.orders.values.contains { $0.file != nil } } }
    private func process(_ name: String) -> ClusterProcess { ClusterProcess(directory: "\(folder)/\(name)") }

    func apply(_ orders: MachineOrders) {
      let existing = Files.names(in: folder)
      state.withLock { state in
        guard !state.isStopped else { return }
        state.orders = Dictionary(orders.hosts.map { ($0.name, $0) }) { first, _ in first }
        state.authority = orders.authority
        let busy = orders.hosts.filter { $0.file != nil || $0.reportsEnd }.map(\.name)
        begin(busy + existing.filter { state.orders[$0] == nil } + state.reports.keys, &state)
      }
    }
    private func begin(_ names: [String], _ state: inout State) {
      for signal in state.threads.sortedValues { signal.raise() }
      for name in names.sorted() where state.threads[name] == nil {
        let signal = platform.makeSignal()
        state.threads[name] = signal
        platform.startThread("host") { [self] in run(name, signal) }
      }
    }
    /// Stops all hosts gracefully, and keeps their directories; blocks.
    func stop() {
      state.withLock { state in
        state.isStopped = true
        begin(Array(state.reports.keys), &state)
      }
      _ = waitUntil(seconds: 600) { state.withLock { $0.threads.isEmpty } }
    }

    // MARK: One host

    private func run(_ name: String, _ signal: any Signal) {
      var failures = 0
      var applied: MachineOrders.Host?
      var portsVersion: Files.Version?
      var startedAt: ContinuousClock.Instant = platform.now
      var server: ServerFailures = ServerFailures()
      while true {
        let (order, isStopped) = state.withLock { ($0.orders[name], $0.isStopped) }
        var report =
          state.withLock { $0.reports[name] } ?? MachineReport.Host(name: name, network: order?.network ?? "")
        var pause: UInt64 = 100
        if let order, order.file != nil, !isStopped {
          do {
            if !process(name).exists {
              publish(MachineReport.Host(name: name, network: order.network, isRunning: true, failure: report.failure))
              try start(order)
              (startedAt, server) = (platform.now, ServerFailures(isNewProcess: true))
            } else if applied != order {
              try updateRunning(order)
            }
            applied = order
            failures = 0
            report.failure = nil
          } catch {
            failures += 1
            pause = 250 << UInt64(min(failures, 6))
            if failures >= 3 { report.failure = report.failure ?? "\(error)" }
          }
          let version = Files.version(of: HostPorts.path(in: process(name).directory))
          let isUnchanged = exchange(&portsVersion, with: version) == version && failures == 0
          let open: HostPorts? = (isUnchanged ? report.ports : nil) ?? ports(of: name)
          server.update(in: process(name).directory, hasInstance: open?.hasInstance == true)
          publish(
            MachineReport.Host(
              name: name, network: order.network, isRunning: true, ports: open, failure: report.failure,
              serverFailure: server.reason))
          // Only the clients of a starting host wait for its ports, because a running one relays to any instance.
          if failures == 0 {
            pause = open?.hasInstance == true ? 500 : platform.now < startedAt + .seconds(2) ? 20 : 100
          }
        } else if finish(&report, order, isStopped: isStopped) {
          return
        }
        signal.wait(milliseconds: pause)
      }
    }
    private func publish(_ report: MachineReport.Host) {
      if state.withLock({ $0.reports.updateValue(report, forKey: report.name) }) != report { changed.raise() }
    }
    private func ports(of name: String) -> HostPorts? {
      let path = HostPorts.path(in: process(name).directory)
      guard process(name).exists, let text = Files.text(of: path) else { return nil }
      // The host replaces the file atomically, so it is never incomplete. A host with a damaged file gets no clients.
      return try? JSONDecoder().decode(HostPorts.self, from: Data(text.utf8))
    }

    private func start(_ order: MachineOrders.Host) throws {
      guard var file = order.file, let network = order.addresses else { return }
      let (process, directory) = (process(order.name), process(order.name).directory)
      try platform.writing { try ClusterDirectory.prepare(directory) }
      try process.whileAbsent {
        // `isBegun` marks an incomplete first start. If the old `cluster.json` is missing or damaged, this start counts
        // as the first one.
        let old: ClusterFile? = try? ClusterFile.load(from: directory)
        file.isBegun = old.map(\.isBegun) ?? true
        // The parameters of a secondary cluster come from its primary, to which their removal would spread as an edit.
        if network.service?.global?.isSecondary == true { file.parameters = old?.parameters }
        if machines.hadRegionWriter(inNetwork: order.network) { file.region?.waitsForSecondary = false }
        file.bundle = machines.bundle
        for path in [HostPorts.path(in: directory), BackupState.path(in: directory)] { unlink(path) }
        try ServiceDirectory.install(for: file, in: directory, keepsPassword: order.keepsPassword) { name in
          state.withLock { $0.authority[name] }
        }
        try network.save(in: directory)
        try file.save(in: directory)
      }
      // The number of concurrent starts is limited, because their load would delay the heartbeats of the running hosts.
      // A start counts towards the limit only during its first three seconds.
      _ = waitUntil(seconds: 600) {
        state.withLock { state in
          let mayStart = state.starts.values.count { platform.now - $0 < .seconds(3) } < max(2, platform.processors)
          if mayStart { state.starts[order.name] = platform.now }
          return mayStart
        }
      }
      defer { state.withLock { $0.starts[order.name] = nil } }
      try process.start(program: program) { state.withLock { $0.orders[order.name]?.file != nil && !$0.isStopped } }
    }
    /// Updates the addresses in the files of a running host, which rereads them.
    ///
    /// The leader sends all other changes through the host's control socket.
    private func updateRunning(_ order: MachineOrders.Host) throws {
      let directory = process(order.name).directory
      let old = try ManagedNetwork.load(from: directory)
      var network = order.addresses
      network?.port = old?.port ?? order.addresses?.port ?? 0
      if network != old { try platform.writing { try network?.save(in: directory) } }
    }

    /// Performs the next step in stopping a host, and returns whether the host's thread can exit.
    ///
    /// If the process is running, the call stops it. A later call then deletes the directory if the host has no order,
    /// unless the agent itself is stopping.
    private func finish(_ report: inout MachineReport.Host, _ order: MachineOrders.Host?, isStopped: Bool) -> Bool {
      let (name, process) = (report.name, process(report.name))
      if process.exists {
        // Report the host without ports first, so that the gateways stop sending clients to it.
        let wasWriter = report.ports.take()?.writer != nil
        publish(report)
        // `reportsEnd` means that the whole cluster is stopping. The writer's host stops last, so that no other host
        // takes over the writer.
        if wasWriter, order?.reportsEnd == true { waitForOtherHosts(of: report) }
        // If the kill fails, the process still exists at the next call, which kills it again.
        if !process.stop(seconds: 120) { try? process.kill() }
        return false
      }
      report = MachineReport.Host(name: name, network: report.network)
      if case .left = platform.processState(in: process.directory) { report.wasKilled = true }
      report.backup = BackupState.load(from: process.directory)
      if order?.reportsEnd == true { publish(report) }
      // If the directory cannot be deleted, `apply` finds it with the next orders, and the deletion is retried.
      if order == nil, !isStopped { try? process.remove(process.directory) }
      defer { changed.raise() }
      return state.withLock { state in
        guard state.orders[name] == order || state.isStopped else { return false }
        if order?.reportsEnd != true { state.reports[name] = nil }
        state.threads[name] = nil
        state.descriptions[name] = nil
        return true
      }
    }
    private func waitForOtherHosts(of writer: MachineReport.Host) {
      _ = waitUntil(seconds: 30) {
        !machines.recent().flatMap(\.report.hosts).contains {
          $0.network == writer.network && $0.name != writer.name && $0.isRunning
        }
      }
    }

    // MARK: Requests of the leader

    private func directory(of name: String) throws(ControlError) -> String {
      guard state.withLock({ $0.orders[name] != nil || $0.reports[name] != nil }) else {
        throw ControlError("it has no host \(name)")
      }
      return process(name).directory
    }
    func deliver(_ line: String, to name: String) throws -> [String] {
      try platform.deliver(line, to: directory(of: name))
    }
    func compareReaders(_ name: String, _ id: UInt64, seconds: Int) throws -> MachineReply {
      comparisons.answer(id, directory: try directory(of: name), seconds: seconds)
    }
    func sample(_ name: String) throws -> MachineReply {
      .sample(sampler.sample(for: name, ofClusterIn: try directory(of: name)))
    }
    func describe(_ name: String) throws -> MachineReply {
      let directory: String = try directory(of: name)
      let texts: [String?] = ["/cluster.json", "/network.json"].map { Files.text(of: directory + $0) }
      if let known = state.withLock({ $0.descriptions[name] }), known.texts == texts { return known.reply }
      let reply: MachineReply = .description(
        try ClusterFile.load(from: directory), try ManagedNetwork.load(from: directory))
      state.withLock { $0.descriptions[name] = (texts, reply) }
      return reply
    }

    /// Returns the logs and metrics of a host, of which the leader keeps copies.
    ///
    /// The reply includes the key that decrypts the logs, and the password and CA certificate with which the service's
    /// web console connects to the database.
    ///
    /// `known` has the stamp (inode, size and modification time) of each file that the leader has. Unchanged files are
    /// omitted.
    func files(of name: String, besides known: [String: String]) throws -> MachineReply {
      let directory = try directory(of: name)
      guard let file = try ClusterFile.load(from: directory) else { return .files([:], isComplete: true) }
      func list(_ folder: String) -> [String] { Files.names(in: "\(directory)/\(folder)").map { "\(folder)/\($0)" } }
      let servers = "\(file.engine)/\(file.identifier)"
      let logs = list(servers).flatMap { [$0 + "/log", $0 + "/log.1", $0 + "/slow-log/slow.log"] }
      let secrets = ["data-key", "superuser-password", "ca.crt"].map { "\(servers)/secrets/\($0)" }
      var (found, bytes) = ([String: MachineReply.File](), 0)
      for path in secrets + ["usage.json"] + logs + list("metrics") + list("activity") {
        guard let (stamp, contents) = Self.read("\(directory)/\(path)", unless: known[path]) else { continue }
        found[path] = MachineReply.File(stamp: stamp, contents: contents)
        bytes += contents.count
        guard bytes < Self.replyBytesMax else { return .files(found, isComplete: false) }
      }
      return .files(found, isComplete: true)
    }
    /// Reads a regular file, or returns nil if it cannot be read or its stamp equals `known`.
    ///
    /// A symbolic link is not followed. The database server can write to the folder of its slow query log, and could
    /// otherwise use a link there to expose any file that the agent can read.
    private static func read(_ path: String, unless known: String?) -> (stamp: String, contents: Data)? {
      let descriptor = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
      guard descriptor >= 0 else { return nil }
      let handle = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
      var status = stat()
      guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
      let stamp = "\(status.st_ino) \(status.st_size) \(Files.version(of: path).hashValue)"
      // A file that cannot be read now is sent with the next request.
      return stamp == known ? nil : (try? handle.read(upToCount: 32 << 20)).map { (stamp, $0) }
    }
  }
#endif
