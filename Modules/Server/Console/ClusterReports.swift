#if API
  import Borealis
  import BorealisClusterDirectory
  import BorealisControl
  import BorealisLifecycle
  import BorealisMetrics
  import BorealisService
  import BorealisSystem

  // The data that the console's pages show for a cluster. Nothing here resumes a paused cluster.
  extension MonitoredCluster {
    private static let (groupsMax, entriesMax) = (10, 500)
    private static var now: Int { Int(SystemClock.wallClock / 1_000_000_000) }

    /// Returns the cluster's status, its names and addresses, and the findings of `borealis check`.
    func overview() async -> JSON {
      var (seen, findings) = isMeantToRun ? await check() : (nil, volumeFindings)
      if let record, let hosts {
        findings = findings.map { hosts.describing($0, of: record) }
        if let status = seen?.status { seen?.status = hosts.describing(status, of: record) }
      }
      let activity: String? = state?.status != .available ? nil : isPaused ? "paused" : isStarting ? "starting" : nil
      return [
        "id": id, "name": name, "engine": engine, "directory": ShellWord.quoted(directory), "region": record?.region,
        "state": activity ?? state?.status.rawValue,
        "tags": record?.annotations.tags, "names": names, "addresses": addresses,
        "user": record?.masterUsername, "database": record?.databaseName, "status": seen?.status,
        "global": seen?.global, "configuration": configuration, "authority": authority,
        "findings": findings, "now": SystemClock.wallClock,
      ]
    }
    /// The cluster's settings from the API service's catalog, which are available even while the cluster is stopped.
    private var configuration: JSON? {
      guard let record else { return nil }
      let instances = (state?.instances ?? []).map { instance -> JSON in
        [
          "name": instance.record.identifier, "isWriter": instance.isWriter, "size": instance.record.instanceClass,
          "status": instance.status.rawValue, "group": instance.record.parameterGroup,
        ]
      }
      return [
        "version": record.engineVersion, "group": record.parameterGroup, "isEncrypted": record.keyName != nil,
        "isProtected": record.hasDeletionProtection, "retentionDays": record.backupRetentionDays,
        "instances": instances,
      ]
    }
    /// The row in the list of clusters.
    func summary() async -> JSON {
      let overview = await overview()
      return await onThread {
        let end = (Self.now / 60 + 1) * 60
        if isMeantToRun { fetchFiles(.seconds(30)) }
        let history = MetricHistory(ofClusterIn: directory)
        let load = history.statistics(of: .load, during: end - 1800..<end, period: 60) { source in
          source.instance.map { source == .writer($0) } ?? false
        }
        let byTime = Dictionary(load.map { ($0.time, $0.statistics.average) }) { $1 }
        let series = stride(from: end - 1800, to: end, by: 60).map { byTime[$0] }
        return ["overview": overview, "load": series, "cost": try? cost()]
      }
    }
    /// Measures the resource usage of the machine and of the cluster's processes for half a second.
    ///
    /// The result is empty in a service on several machines, where those processes can run on other machines.
    func system() async -> JSON {
      guard !isOnMachines else { return [:] }
      let before = await onThread { SystemReading() }
      try? await Task.sleep(for: .milliseconds(500))
      return ["system": await onThread { SystemReading().sample(since: before, ofClusterIn: directory) }]
    }

    /// Answers one of the console's read-only calls, or returns nil if `call` is not among them; blocks.
    func report(_ call: String, _ request: ConsoleRequest, _ backend: any ConsoleBackend) throws -> JSON? {
      switch call {
      case "api/load": try load(request)
      case "api/metrics": try metrics(request)
      case "api/backups": try backups(backend)
      case "api/events":
        ["events": Array(try backend.events(of: self).filter { request.finds($0.text) }.suffix(Self.entriesMax))]
      case "api/logs": try logs(request)
      case "api/cost": try cost()
      case "api/settings": try settings(backend)
      default: nil
      }
    }

    private func load(_ request: ConsoleRequest) throws -> JSON {
      let (history, (times, period)) = (ActivityHistory(ofClusterIn: directory), try request.range())
      let instances = history.instances
      let instance = instances.first { $0 == request.instance } ?? instances.first ?? ""
      let profile = history.profile(of: instance, during: times, period: period, now: Self.now)
      let waits = profile.groups(by: \.wait).prefix(Self.groupsMax).map { group -> JSON in
        ["name": group.key, "load": group.load, "series": group.profile.series.map(\.load)]
      }
      let dimension = request.dimension.flatMap(LoadDimension.init) ?? .statement
      let top = profile.groups(by: dimension.value).prefix(Self.groupsMax).map { group -> JSON in
        let parts = Dictionary(group.profile.groups(by: \.wait).map { ($0.key, $0.load) }) { $1 }
        return ["name": group.key, "load": group.load, "waits": parts]
      }
      return [
        "instances": instances, "instance": instance, "load": profile.load, "series": profile.series.map(\.load),
        "waits": waits, "top": top, "commits": profile.commits, "processors": SystemInfo.processors,
      ]
    }

    private func metrics(_ request: ConsoleRequest) throws -> JSON {
      let (times, period) = try request.range()
      guard times.lowerBound % 60 == 0, period % 60 == 0 else {
        throw ControlError("Metrics are kept for whole minutes.")
      }
      let series = MetricHistory(ofClusterIn: directory).table(during: times, period: period).flatMap {
        source, metrics in
        metrics.map { metric, periods -> JSON in
          let isWriter = source.instance.map { source == .writer($0) }
          let values = periods.map { $0.map { metric.isTotal ? $0.sum : $0.average } }
          let extremes = metric == .capacity ? periods.map { $0.map { [$0.minimum, $0.maximum] } } : nil
          return [
            "metric": metric.name, "instance": source.instance, "isWriter": isWriter, "values": values,
            "extremes": extremes,
          ]
        }
      }
      let definitions = ClusterMetric.allCases.map { metric -> JSON in
        ["name": metric.name, "unit": metric.unit.rawValue, "summary": metric.summary]
      }
      return ["series": series, "metrics": definitions]
    }

    private func backups(_ backend: any ConsoleBackend) throws -> JSON {
      let summary = try BackupSource(directory, named: nil).summary()
      let snapshots = (backend as? ServiceBackend)?.service.catalog.snapshots ?? []
      let names = snapshots.map { ($0.id, $0.identifier) } + backend.clusters.map { ($0.directory, $0.name) }
      return ["backup": summary, "names": Dictionary(names) { $1 }]
    }

    /// The settings without the values that may hold credentials.
    private func settings(_ backend: any ConsoleBackend) throws -> JSON {
      var file = try ClusterFile.existing(in: directory)
      for path in [\ClusterFile.parameters, \.localParameters, \.models] {
        for entry in file[keyPath: path] ?? [:] where BackupDefinition.mayHoldCredentials(entry) {
          file[keyPath: path]?[entry.key] = "(not shown)"
        }
      }
      guard let record, let service = backend as? ServiceBackend else { return ["settings": file.listing] }
      return [
        "settings": ServiceSettings(of: record, service).listing(of: file), "managed": ServiceSettings.changeable,
      ]
    }

    private func logs(_ request: ConsoleRequest) throws -> JSON {
      var tail = LogTail(ofClusterIn: directory)
      let entries = try tail.next().reversed().lazy.filter {
        ($0.isSlowQuery || request.isSlowOnly != true) && request.finds($0.text)
      }
      return ["entries": Array(entries.prefix(Self.entriesMax))]
    }

    /// The bill of this month, as of the last time that the cluster has saved its usage.
    private func cost() throws -> JSON {
      let period = String(utc(SystemClock.wallClock).prefix(7))
      let usage = try UsageFile.load(from: directory).usage(in: period)
      let month = usage.seconds == 0 || usage.isTooShortToExtrapolate ? nil : Bill(usage.month)
      let isStandard = try ClusterFile.load(from: directory)?.tier() ?? .standard == .standard
      return ["period": period, "bill": Bill(usage), "month": month, "tier": isStandard ? "standard" : "ioOptimized"]
    }
  }

  extension ConsoleRequest {
    /// Returns whether a text contains the request's search term, ignoring case.
    fileprivate func finds(_ text: String) -> Bool {
      guard let search, !search.isEmpty else { return true }
      return strstr(text.lowercased(), search.lowercased()) != nil
    }
  }
#endif
