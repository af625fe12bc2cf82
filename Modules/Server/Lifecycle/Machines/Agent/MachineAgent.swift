#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisMachines
  import BorealisPostgreSQL
  import BorealisService
  import BorealisSystem
  import Foundation

  /// Runs the storage nodes, hosts, gateway and etcd member of one machine, as the leader's orders say.
  ///
  /// The leader is a separate process, which an agent starts when the leader's lease has expired. Everything that the
  /// agent runs keeps running without a leader.
  package final class MachineAgent: Sendable {
    package typealias Log = @Sendable (String) -> Void
    private struct State: Sendable {
      var term: UInt64 = 0
      var leader: PeerID?
      /// The latest orders with their ID, until they are applied.
      var pending: (id: String, orders: MachineOrders)?
      /// The ID of the orders that are in effect.
      var applied: String?
      var orders: MachineOrders?
      var problems: [String] = []
      var isStopping = false
      var hasStopped = false
      var leaderProcess: (any LeaderProcess)?
      var interruption: Interruption?
    }

    package let directory: String
    let options: LifecycleService.Options
    let reports: MachineReports
    let log: Log
    /// Raised to send the next report immediately.
    let changed = platform.makeSignal()
    private let disk: String
    private let lock: Int32
    private let state = Guarded(State())
    private let ordered = platform.makeSignal()
    private let probe: DiskProbe
    private let survey: MachineSurvey
    private let leaderFailure: LeaderFailure
    private let files: MachineFiles
    private let volumes: MachineVolumes
    private let hosts: MachineHosts
    private let gateway: any RunningGateway
    private let etcd: any RunningEtcdMember

    /// Starts the machine; blocks.
    ///
    /// - Parameters:
    ///   - given: The machine's directory.
    ///   - options: The options of the service, with `machine` set.
    ///   - etcdVariables: The environment of the etcd member.
    ///   - leaderArguments: The arguments with which `options.program` is started as the leader process.
    ///   - log: Receives warnings.
    package init(
      directory given: String, options: LifecycleService.Options, etcdVariables: [String], leaderArguments: [String],
      log: @escaping Log
    ) throws {
      let (path, folder) = (URL(fileURLWithPath: given).standardizedFileURL.path, options.machine ?? "")
      try ServiceDirectory.check(path, options)
      try ClusterDirectory.prepare(path)
      lock = try platform.lock(path, file: "machine.lock", seconds: 2)
      disk = try MachineDisk.claim(path, for: MachineIdentity(in: folder), folder: folder)
      reports = try MachineReports(folder: folder, isListening: true)
      directory = path
      self.options = options
      self.log = log
      probe = DiskProbe(in: path)
      ExpiryClock.prepare(in: path)
      survey = MachineSurvey(in: path, options)
      leaderFailure = LeaderFailure(in: path)
      files = try MachineFiles(in: path, hostsFile: options.hostsFile)
      volumes = try MachineVolumes(in: path, reports, changed: changed, log: log)
      hosts = try MachineHosts(in: path, program: options.program, reports, changed: changed)
      gateway = platform.startGateway(reports, changed: changed)
      etcd = try platform.startEtcdMember(
        in: path, variables: etcdVariables, generation: files.generation, reports, log: log)
      let lease = try LeaderLease(reports)
      state.withLock { [found = probe.interruption] in $0.interruption = found }
      reports.link.serve { [self] peer, request in
        answer(request, of: peer)
      } forUsers: { [self] request in
        let isUrgent: Bool =
          switch request {
          case .check, .peer: true
          default: false
          }
        do throws(LifecycleError) { return try await forward(request, isUrgent: isUrgent) } catch {
          return .refused(error.description)
        }
      }
      platform.startThread("disk probe") { [self] in
        probe.run(while: { !hasStopped }, onRepair: volumes.restartStoppedNodes)
      }
      survey.start { [self] in !hasStopped }
      platform.startThread("machine reports") { [self] in sendReports() }
      platform.startThread("machine orders") { [self] in applyOrders() }
      platform.startThread("leader watch") { [self] in watch(lease, arguments: leaderArguments) }
    }

    private var hasStopped: Bool { state.withLock { $0.hasStopped } }
    /// The process that has last sent orders or a catalog replica.
    var leader: PeerID? { state.withLock { $0.leader } }
    private var keyFiles: MachineKeyFiles { MachineKeyFiles(directory: directory, files: files, volumes: volumes) }
    private var own: MachineIdentity.Member { reports.identity.own }

    /// Waits up to a minute for the leader to move the instances to other machines, and then stops everything; blocks.
    ///
    /// That wait ends early if the machines that keep running are in fewer than two zones, because the service then
    /// cannot have a leader.
    package func stop() {
      state.withLock { $0.isStopping = true }
      changed.raise()
      func others() -> [MachineReport] { reports.recent().map(\.report).filter { $0.machine.name != own.name } }
      _ = waitUntil(seconds: 60) {
        !hosts.isAnyOrderedToRun || Set(others().filter { !$0.isStopping }.map(\.machine.zone)).count < 2
      }
      hosts.stop()
      // If other machines are stopping too, their hosts need this machine's storage nodes for their last checkpoints.
      _ = waitUntil(seconds: 60) { !others().contains { $0.isStopping && $0.hosts.contains(where: \.isRunning) } }
      let leader = state.withLock { state in
        state.hasStopped = true
        return state.leaderProcess
      }
      _ = leader?.signal(SIGTERM)
      gateway.stop()
      volumes.stop()
      leader?.waitForExit(milliseconds: 10_000)
      etcd.stop()
      probe.noteShutdown()
      reports.link.close()
      Files.closeLocked(lock)
    }

    // MARK: Reports and orders

    private func sendReports() {
      let overload = OverloadDetector()
      while !hasStopped {
        var report = MachineReport(machine: own, disk: disk)
        report.memory = options.memory.value
        report.collation = Collation.reportedVersion
        (report.freeBytes, report.totalBytes) = files.space
        state.withLock { state in
          report.isStopping = state.isStopping
          report.term = state.term
          report.orders = state.applied
          report.problems = state.problems
          report.interruption = state.interruption
        }
        report.leaderFailure = leaderFailure.reason
        if let problem = probe.problem {
          report.hasDiskProblem = true
          report.problems.append("it cannot write, so it gets no instances until its disk is repaired: \(problem)")
        }
        report.isOverloaded = overload.isOverloaded ? true : nil
        if overload.isOverloaded { report.problems.append("it has too little CPU time") }
        report.runsEtcd = etcd.isRunning
        report.hasEtcdProblem = etcd.problem == nil ? nil : true
        report.peers = Set(reports.recent().map(\.report.machine.address) + [own.address]).sorted()
        report.replica = files.newestReplica
        report.credentials = files.editedCredentials
        report.hosts = hosts.reports
        (report.volumes, report.collected) = volumes.report
        report.unusedVolumes = volumes.unused
        report.largestVolumes = volumes.sizes.largest
        report.used = gateway.usedNetworks
        report.problems += hosts.problems + volumes.problems + [etcd.problem].compactMap(\.self)
        survey.complete(&report, others: reports.recent())
        reports.receive(report, from: PeerID(rawValue: 0))
        reports.link.broadcast(report)
        gateway.disconnectFromLostMachines()
        overload.wait(for: changed, milliseconds: 500)
      }
    }

    private func applyOrders() {
      while !hasStopped {
        ordered.wait(milliseconds: 1000)
        let (new, old) = state.withLock { ($0.pending.take(), $0.orders) }
        guard let orders = new?.orders ?? old else { continue }
        var problems = files.apply(orders, id: new?.id)
        let record = orders.machines.first { $0.name == own.name }
        if new != nil {
          reports.adoptZones(of: orders, folder: options.machine ?? "", log: log)
          reports.dial(orders.machines.filter { $0.state != .removed }.map(\.address))
          volumes.apply(orders, garbage: record?.garbage ?? [])
          hosts.apply(orders)
          etcd.apply(orders)
        }
        problems += gateway.apply(new == nil ? nil : orders)
        state.withLock { [problems] state in
          state.orders = orders
          state.applied = new?.id ?? state.applied
          state.problems = problems
        }
        if new != nil { changed.raise() }
      }
    }

    private func answer(_ request: MachineRequest, of peer: PeerID) -> MachineReply {
      switch request {
      case .orders(let term, _, _), .store(let term, _, _), .storeText(let term, _, _, _):
        let isCurrent = state.withLock { state in
          guard term >= state.term else { return false }
          state.term = term
          state.leader = peer
          guard case .orders(_, let id, let orders) = request else { return true }
          state.pending = (id, orders)
          if state.interruption?.term == nil { state.interruption?.term = term }
          leaderFailure.clear()
          return true
        }
        guard isCurrent else { return .refused("another machine has become the leader") }
        ordered.raise()
      default: break
      }
      do { return try perform(request) } catch { return .refused("machine \(own.name): \(error)") }
    }
    private func perform(_ request: MachineRequest) throws -> MachineReply {
      switch request {
      case .store(_, let replica, let current):
        try files.store(StoredJSON.encode(replica), as: replica.version, keeping: current)
      case .storeText(_, let version, let text, let current): try files.store(text, as: version, keeping: current)
      case .fetch(let version): return .replica(try files.replica(version))
      case .findProbe(let location, let name):
        try CatalogArchive(place: BackupDestination(saved: location)).checkHasProbe(name)
      case .checkSource(let source): try source.check()
      case .events(let lines): EventLog.append(lines, in: directory)
      case .control(let host, let line): return .lines(try hosts.deliver(line, to: host))
      case .describe(let host): return try hosts.describe(host)
      case .compareReaders(let host, let id, let seconds): return try hosts.compareReaders(host, id, seconds: seconds)
      case .sample(let host): return try hosts.sample(host)
      case .files(let host, let known): return try hosts.files(of: host, besides: known)
      case .resetEtcd(let founders): etcd.reset(founders: founders)
      case .listKeys: return .keys(try keyFiles.list(options, state.withLock { $0.orders }))
      case .rewrap(let part, let change): try keyFiles.rewrap(part, change)
      case .orders, .http, .status, .setState, .change, .check, .peer, .keyReport: break
      }
      return .done
    }

    // MARK: The leader

    /// Sends an HTTP request to the leader, and returns its response.
    package func forward(http request: Data, isUrgent: Bool) async throws(LifecycleError) -> Data {
      switch try await forward(.http(request), isUrgent: isUrgent) {
      case .http(let response): return response
      case .refused(let reason): throw LifecycleError(.unavailable, nil, reason)
      default: throw LifecycleError.outcomeUnknown("The leader has sent an unexpected reply.")
      }
    }
    /// Sends a request to the leader, waiting up to 20 seconds for one to exist, or 5 for monitoring (`isUrgent`).
    ///
    /// A request is never repeated if the leader may have begun it.
    private func forward(_ request: MachineRequest, isUrgent: Bool) async throws(LifecycleError) -> MachineReply {
      let deadline = platform.now + .seconds(isUrgent ? 5 : 20)
      repeat {
        guard let leader, reports.link.isConnected(leader) else { continue }
        // A dead leader can still appear connected, and a request to it would have an unknown outcome. An empty request
        // therefore checks first that the leader responds.
        let isCurrent: @Sendable () -> Bool = { [self] in self.leader == leader }
        let probe: MachineReply? = try? await reports.link.forward(.events([]), to: leader, while: isCurrent)
        guard probe != nil else { continue }
        do throws(ServiceLink.Failure) {
          let reply: MachineReply = try await reports.link.forward(request, to: leader) { true }
          guard case .notReady = reply else { return reply }
        } catch {
          if error == .outcomeUnknown { throw LifecycleError.outcomeUnknown("The leader has failed.") }
        }
      } while await Self.sleep(milliseconds: 50, until: deadline)
      // Only a leader authenticates HTTP requests, so their senders do not get the texts of errors.
      let isHTTP: Bool = if case .http = request { true } else { false }
      let reasons: MissingLeader = MissingLeader(reports, quotesErrors: !isHTTP)
      return .refused("The service has no leader, so nothing was changed. \(reasons)")
    }
    private static func sleep(milliseconds: Int, until deadline: ContinuousClock.Instant) async -> Bool {
      (try? await Task.sleep(for: .milliseconds(milliseconds))) != nil && platform.now < deadline
    }

    /// Starts a leader process whenever there is no lease, or it has not been renewed for `LeaderLease.duration`.
    private func watch(_ lease: LeaderLease, arguments: [String]) {
      var seen: (text: String?, since: ContinuousClock.Instant) = (nil, platform.now)
      var yieldsUntil: ContinuousClock.Instant = platform.now
      while !state.withLock({ $0.isStopping }) {
        platform.sleep(milliseconds: 500)
        leaderFailure.observe(state.withLock { $0.leaderProcess })
        // No leader is started while the lease cannot be read. `EtcdMember` reports the problems of etcd.
        let text = try? lease.read()
        if text != seen.text { seen = (text, platform.now) }
        // Each machine adds a different delay, so that usually only one machine starts a leader process.
        guard var rank = LeaderChoice(on: own, among: reports.recent(.seconds(2)).map(\.report)).rank else { continue }
        // A machine whose leader has not lasted lets the others try first.
        if platform.now < yieldsUntil { rank += 3 }
        let delay = (text?.isEmpty == true ? .zero : LeaderLease.duration) + .seconds(rank) * 1.5
        guard let text, platform.now - seen.since >= delay else { continue }
        state.withLock { state in
          _ = state.leaderProcess.take()?.signal(SIGKILL)
          leaderFailure.noteStart()
          do {
            state.leaderProcess = try platform.startLeader(
              program: options.program, arguments: arguments, expiredLease: text)
          } catch { log("\(error)") }
        }
        // The new process gets ten more seconds to take the lease before this loop replaces it.
        seen.since = platform.now + .seconds(10)
        yieldsUntil = platform.now + .seconds(30)
      }
    }
  }
#endif
