#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisMachines
  import BorealisSystem
  import CBorealisSystem

  /// The storage nodes of a machine, with a thread for each volume that is open or is being deleted.
  final class MachineVolumes: Sendable {
    private struct State: Sendable {
      var orders: [String: MachineOrders.Volume] = [:]
      /// The volumes that the machine is to delete.
      var garbage: [String] = []
      /// The folders that were neither placed on the machine nor to be deleted when the last orders arrived.
      var unused: [String] = []
      var etcd: [String] = []
      var threads: [String: any Signal] = [:]
      var states: [String: MachineReport.Volume] = [:]
      /// The number of consecutive failures of `VolumeRoster.takeOver` for each volume.
      var takeoverFailures: [String: Int] = [:]
      /// The volumes that have not been checked for stopped nodes since the disk was repaired.
      var unchecked: Set<String> = []
      /// The volumes whose nodes have stopped themselves, because their key has been denied.
      var revoked: Set<String> = []
      var servers: [String: any RunningNodes] = [:]
      var isStopped = false
    }
    /// The time within which the nodes verify all data when the leader orders a scrub, in nanoseconds.
    private static let scrubPeriod: UInt64 = 30_000_000_000

    let sizes: VolumeSizes
    private let folder: String
    private let requiredFiles: [RequiredFile]
    private let reports: MachineReports
    private let changed: any Signal
    private let log: MachineAgent.Log
    private let state = Guarded(State())
    private var own: MachineIdentity.Member { reports.identity.own }

    init(in directory: String, _ reports: MachineReports, changed: any Signal, log: @escaping MachineAgent.Log) throws {
      folder = directory + "/volumes"
      sizes = VolumeSizes(in: folder)
      requiredFiles = MachineDisk.requiredFiles(in: directory)
      self.reports = reports
      self.changed = changed
      self.log = log
      try Files.makeDirectory(folder, mode: 0o700)
    }

    var report: (states: [String: MachineReport.Volume], collected: [String]) {
      let known = state.withLock { $0 }
      return (known.states, known.garbage.filter { known.threads[$0] == nil && !Files.exists("\(folder)/\($0)") })
    }
    var problems: [String] {
      state.withLock { $0.states }.compactMap { name, state in
        if case .failed(let reason) = state { "the storage nodes of \(name) do not run: \(reason)" } else { nil }
      }.sorted()
    }
    /// The paths of the volumes that the catalog does not know, as on a disk from before a rebuild.
    ///
    /// Only an operator deletes them, because they may have commits that exist nowhere else.
    var unused: [String]? {
      let paths: [String] = state.withLock { $0.unused }.map { "\(folder)/\($0)" }.filter {
        Files.exists($0 + "/node.json")
      }
      return paths.isEmpty ? nil : paths
    }

    func apply(_ orders: MachineOrders, garbage: [String]) {
      let unused: Set<String>? = orders.placedVolumes.map { Set(Files.names(in: folder)).subtracting($0 + garbage) }
      state.withLock { state in
        state.unused = unused?.sorted() ?? []
        guard !state.isStopped else { return }
        state.orders = Dictionary(orders.volumes.map { ($0.name, $0) }) { first, _ in first }
        state.garbage = garbage
        state.etcd = orders.etcdAddresses.map { address($0, MachineIdentity.Port.etcd) }
        for signal in state.threads.sortedValues { signal.raise() }
        for name in orders.volumes.map(\.name) + garbage where state.threads[name] == nil { begin(name, &state) }
      }
    }
    private func begin(_ name: String, _ state: inout State) {
      let signal = platform.makeSignal()
      state.threads[name] = signal
      platform.startThread("volume") { [self] in run(name, signal) }
    }
    /// Calls `body` with the nodes of an open volume, or with nil; a closed volume is not opened or deleted meanwhile.
    func holding<Value>(_ name: String, _ body: ((any RunningNodes)?) throws -> Value) rethrows -> Value {
      let (server, isClosed): ((any RunningNodes)?, Bool) = state.withLock { state in
        guard state.threads[name] == nil else { return (state.servers[name], false) }
        state.threads[name] = platform.makeSignal()
        return (nil, true)
      }
      defer {
        state.withLock { state in
          guard isClosed else { return }
          state.threads[name] = nil
          if !state.isStopped, state.orders[name] != nil || state.garbage.contains(name) { begin(name, &state) }
        }
      }
      return try body(server)
    }
    /// Reopens each volume that has a stopped node, because a node does not retry after an error of its disk.
    func restartStoppedNodes() {
      if platform.plantedBug != .leaveNodesStopped { state.withLock { $0.unchecked = Set($0.threads.keys) } }
    }
    /// Closes all volumes; blocks.
    func stop() {
      state.withLock { state in
        state.isStopped = true
        state.orders = [:]
        for signal in state.threads.sortedValues { signal.raise() }
      }
      _ = waitUntil(seconds: 30) { state.withLock { $0.threads.isEmpty } }
    }

    private func run(_ name: String, _ signal: any Signal) {
      let path = "\(folder)/\(name)"
      var open: (server: any RunningNodes, isScrub: Bool)?
      var lastUse = platform.now
      var nextMeasurement: ContinuousClock.Instant = platform.now
      while true {
        let (order, isGarbage, isStopped) = state.withLock {
          ($0.orders[name], $0.garbage.contains(name), $0.isStopped)
        }
        if order != nil || open?.server.hasClients == true { lastUse = platform.now }
        // Except on a deletion or `stop`, unused nodes stay open for two seconds, so that gossip can bring the last
        // records to all of them.
        let isUnused = order == nil && (isGarbage || isStopped || platform.now - lastUse > .seconds(2))
        let isBroken: Bool =
          state.withLock { $0.revoked.remove(name) } != nil
          || state.withLock { $0.unchecked.remove(name) } != nil && open?.server.hasStoppedNode == true
        // The nodes are also restarted when a scrub begins or ends, because they take `scrubPeriod` at their start.
        if let running = open, isUnused || isBroken || order.map({ $0.isScrub != running.isScrub }) == true {
          running.server.stop()
          open = nil
          state.withLock { $0.servers[name] = nil }
          if isUnused, !isStopped, !isGarbage { Self.releaseLogSpace(in: path) }
        }
        if let order {
          let result = step(order, in: path, &open)
          state.withLock { [server = open?.server] in $0.servers[name] = server }
          if state.withLock({ $0.states.updateValue(result, forKey: name) }) != result { changed.raise() }
          if platform.now >= nextMeasurement {
            sizes.measure(name)
            nextMeasurement = platform.now + .seconds(10)
          }
        } else {
          if isGarbage || platform.plantedBug == .deleteClosedVolume { delete(path) }
          sizes.measure(name)
          let hasEnded = state.withLock { [isClosed = open == nil] state in
            state.states[name] = nil
            if isClosed, state.orders[name] == nil { state.threads[name] = nil }
            return state.threads[name] == nil
          }
          if hasEnded { return }
        }
        signal.wait(milliseconds: 1000)
      }
    }

    private func delete(_ path: String) {
      do {
        try NamedBackend.eraseNodes(in: path)
        Files.removeAll(path)
      } catch { log("the volume in \(path) cannot be deleted now, which is tried again later: \(error)") }
    }

    private func step(
      _ order: MachineOrders.Volume, in path: String, _ open: inout (server: any RunningNodes, isScrub: Bool)?
    )
      -> MachineReport.Volume
    {
      let listening = address(own.address, order.port)
      do {
        if open == nil {
          if !order.isNew, !Files.exists(path + "/node.json") {
            guard let others = order.rebuildFrom else { return .missing }
            Files.removeAll(path)
            try roster(of: order, others).join(in: path)
          }
          var options = NodeServer.Options(
            path, listening: listening, zone: own.zone, security: .mutualTLS(bundle: reports.bundle))
          options.keyProvider = StoredRoster.keyProvider
          options.isOneOfMany = true
          options.requiredFiles = requiredFiles
          options.scrubPeriod = order.isScrub ? Self.scrubPeriod : nil
          options.onEvent = { [log] level, text in if level != .info { log("volume \(order.name): \(text)") } }
          if platform.plantedBug != .ignoreRevocation {
            options.onRevoked = { [self] _ in state.withLock { _ = $0.revoked.insert(order.name) } }
          }
          open = (try platform.startNodes(options), order.isScrub)
        }
      } catch { return .failed("\(error)") }
      // After an error the nodes keep running, and the next step tries again. The disk probe reports a failing disk.
      if let level = order.formatLevel, !order.isNew { try? open?.server.raiseFormatLevel(to: level) }
      guard let others = order.rebuildFrom else { return .open }
      do {
        let roster: any VolumeRoster = try roster(of: order, others)
        // A volume can return to this machine after a move has already removed the machine's nodes, which then have no
        // segments. The next step creates new nodes.
        if try roster.hasRemovedNodes(in: path) {
          open.take()?.server.stop()
          delete(path)
          return .open
        }
        let isComplete = try roster.takeOver(etcd: state.withLock { $0.etcd })
        state.withLock { $0.takeoverFailures[order.name] = nil }
        return isComplete ? .complete : .open
      } catch {
        // The failure may be temporary, for example while the other machines restart. `run` retries every second, so
        // only the tenth consecutive failure is logged.
        let count = state.withLock { $0.takeoverFailures[order.name, default: 0] } + 1
        state.withLock { $0.takeoverFailures[order.name] = count }
        if count == 10 { log("volume \(order.name): the rebuild of its copies keeps failing: \(error)") }
        return .open
      }
    }

    private func roster(of order: MachineOrders.Volume, _ others: [String]) throws -> any VolumeRoster {
      try platform.openRoster(
        of: order.name, at: others, for: address(own.address, order.port), zone: own.zone, bundle: reports.bundle)
    }

    /// Gives the space that closed nodes have reserved for their logs back to the file system.
    private static func releaseLogSpace(in path: String) {
      for node in Files.names(in: path) where node.hasPrefix("node-") { releaseZeros(in: "\(path)/\(node)/log") }
    }
    /// Punches holes where a file has only zeros.
    ///
    /// The contents do not change, so errors are ignored.
    private static func releaseZeros(in path: String) {
      let descriptor = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW)
      guard descriptor >= 0 else { return }
      defer { close(descriptor) }
      let zeros = [UInt8](repeating: 0, count: 64 << 10)
      var block = zeros
      var offset = 0
      while pread(descriptor, &block, zeros.count, off_t(offset)) == zeros.count {
        if memcmp(block, zeros, zeros.count) == 0 {
          _ = borealis_punch_hole(descriptor, Int64(offset), Int64(zeros.count))
        }
        offset += zeros.count
      }
    }
  }
#endif
