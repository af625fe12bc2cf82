#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisEtcd
  import BorealisSystem

  /// Runs this machine's etcd member, if the machine is meant to have one.
  ///
  /// Each of the three zones has one member. Until the leader's orders assign its zone's member, a machine runs one if
  /// it has etcd data or is a *founder*, the first machine of its zone in its file. A member without data joins in
  /// place of its zone's former member.
  final class EtcdMember: RunningEtcdMember {
    private struct State: Sendable {
      /// The machines according to the leader's orders, or nil until orders have arrived.
      var machines: [MachineRecord]?
      var process: EtcdProcess?
      var problem: String?
      var isStopped = false
      /// The generation of the service to which the data belongs, or nil once the member has been started.
      var generation: UInt32?
      /// The members of a new etcd cluster, from a reset until the next orders; empty while the old members stop.
      var founders: [MachineIdentity.Member]?
      /// The consecutive exits soon after a start, and the consecutive reads that the member has not served.
      var (exits, misses): (Int, Int) = (0, 0)
      var startedAt: ContinuousClock.Instant = .now
    }

    private let data: String
    private let program: String
    private let variables: [String]
    private let reports: MachineReports
    private let log: MachineAgent.Log
    private let state = Guarded(State())
    /// Held while the process is started or its data is deleted.
    private let changing: Guarded<Void> = Guarded(())
    private var own: MachineIdentity.Member { reports.identity.own }

    /// Starts the member; `generation` is that of the machine's newest catalog replica, if it has one.
    init(
      in directory: String, variables: [String], generation: UInt32?, _ reports: MachineReports,
      log: @escaping MachineAgent.Log
    ) throws {
      data = directory + "/etcd"
      program = try installedProgram("etcd")
      self.variables = variables
      self.reports = reports
      self.log = log
      state.withLock { $0.generation = generation }
      _ = WorkerThread("etcd member") { [self] in run() }
      let store = try EtcdStore(endpoints: [EtcdProcess.endpoint(on: own.address)], bundle: reports.bundle)
      _ = WorkerThread("etcd probe") { [self] in probe(store) }
    }

    var isRunning: Bool { state.withLock { $0.process?.isRunning == true } }
    var problem: String? {
      state.withLock { $0.problem ?? ($0.misses >= 2 ? "its etcd member hangs, or reaches no majority" : nil) }
    }

    func apply(_ orders: MachineOrders) { state.withLock { ($0.machines, $0.founders) = (orders.machines, nil) } }
    func reset(founders: [MachineIdentity.Member]) {
      changing.withLock { _ in
        end()
        Files.removeAll(data)
        state.withLock { ($0.founders, $0.exits) = (founders, 0) }
      }
    }
    func stop() {
      state.withLock { $0.isStopped = true }
      end()
    }
    private func end() { state.withLock { $0.process.take() }?.stop() }

    private func run() {
      while !state.withLock({ $0.isStopped }) {
        changing.withLock { _ in supervise(state.withLock { $0 }) }
        ThreadSignal().wait(milliseconds: 500)
      }
    }
    private func supervise(_ known: State) {
      guard known.founders != [] else { return note("the reset of etcd has not finished") }
      let holder = known.machines?.first { $0.zone == own.zone && $0.hasEtcd }
      let isAssigned: Bool? = known.founders?.contains { $0.name == own.name } ?? holder.map { $0.name == own.name }
      guard isAssigned ?? (own.isFounder || Files.exists(data)) else {
        end()
        Files.removeAll(data)
        return state.withLock { $0.problem = nil }
      }
      guard !isRunning else {
        if known.exits == 0 || .now - known.startedAt > .seconds(10) {
          state.withLock { ($0.exits, $0.problem) = (0, nil) }
        }
        return
      }
      let isNew: Bool = known.founders != nil || !Files.exists(data + "/member")
      let use = EtcdData(
        zone: own.zone, generation: isNew ? nil : known.generation, among: reports.recent().map(\.report))
      guard use != .wait else { return }
      let exits: Int = known.exits + (known.process == nil ? 0 : 1)
      state.withLock { $0.exits = exits }
      do {
        // etcd keeps exiting if its data is damaged or its member was replaced. After three exits in quick
        // succession, this machine therefore tries to join as a new member, without its data.
        try start(discardingData: exits >= 3 || use == .discard, mayKeepData: use == .keep, known)
        if exits >= 3 { note("the etcd member keeps exiting: \(known.process?.lastLines.last?.suffix(300) ?? "")") }
      } catch { note("the etcd member cannot start: \(error)") }
    }
    /// Reads a key through this machine's member, which answers only as a part of a majority.
    private func probe(_ store: EtcdStore) {
      while case let known = state.withLock({ $0 }), !known.isStopped {
        var misses: Int = 0
        do { if known.process != nil { _ = try store.value(of: "/borealis/") } } catch { misses = known.misses + 1 }
        state.withLock { [misses] in $0.misses = misses }
        ThreadSignal().wait(milliseconds: misses == 0 ? 5000 : 500)
      }
    }
    private func note(_ problem: String) {
      let shouldReport = state.withLock { state in
        defer { state.problem = state.problem ?? problem }
        return state.problem == nil
      }
      if shouldReport { log(problem) }
    }

    private func start(discardingData: Bool, mayKeepData: Bool, _ known: State) throws {
      var settings = ["ETCD_DATA_DIR=\(data)"]
      if let founders = known.founders {
        let members: [String] = founders.map { "\($0.name)=\(EtcdProcess.peerURL(on: $0.address))" }
        settings += ["ETCD_INITIAL_CLUSTER=\(members.joined(separator: ","))", "ETCD_INITIAL_CLUSTER_STATE=new"]
      } else if discardingData || !Files.exists(data + "/member") {
        let inZone = (known.machines ?? []).filter { $0.zone == own.zone }.map(\.address) + [own.address]
        let endpoints = reports.etcdEndpoints.filter { !inZone.map(EtcdProcess.endpoint).contains($0) }
        let others = try EtcdMembership(endpoints: endpoints, bundle: reports.bundle)
        // The data is deleted only if the other members respond. If they do not, a founder starts with its configured
        // member list, as it must when the etcd cluster is first created.
        if (try? others.members()) != nil {
          Files.removeAll(data)
          settings += try others.admit(own.name, on: own.address, replacing: inZone, limit: 3)
        } else if !own.isFounder || !mayKeepData {
          throw ControlError("the other two members do not respond")
        }
      }
      let process: EtcdProcess = try EtcdProcess(at: program, variables: variables, settings: settings)
      state.withLock { ($0.process, $0.startedAt, $0.generation) = (process, .now, nil) }
    }

    /// Removes the members that have never started, except those of the machines with the given addresses.
    static func removeUnstartedMembers(of reports: MachineReports, except addresses: [String]) throws {
      let cluster: EtcdMembership = try EtcdMembership(endpoints: reports.etcdEndpoints, bundle: reports.bundle)
      let unstarted: [String] = try cluster.members().filter { $0.name == nil }.flatMap { $0.peerURLs ?? [] }
      let absent: [String] = unstarted.filter { !addresses.map(EtcdProcess.peerURL).contains($0) }
      // With a limit of 0, no member is added in their place.
      if !absent.isEmpty { _ = try cluster.replace(absent, by: "", at: "", limit: 0) }
    }
  }

  extension EtcdStore: DeletingStore {}
#endif
