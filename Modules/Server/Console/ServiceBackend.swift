#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  import BorealisLifecycle
  import BorealisSystem

  /// Supplies the web console of the API service with data, and translates its actions into operations of the RDS API.
  ///
  /// The actions that inject faults have no such operation, and go to the cluster directly.
  struct ServiceBackend: ConsoleBackend {
    typealias Members = [(String, AWSValue)]
    private static let (defaultRegion, defaultClass) = ("eu-west-1", "db.t4g.medium")

    let service: LifecycleService
    let dispatcher: AWSDispatcher

    var clusters: [MonitoredCluster] { service.monitoredClusters.sorted { $0.name < $1.name } }
    var engines: [String] { Set(InstalledEngine.all.map { InstalledEngine.rdsName(of: $0.engine) }).sorted(by: >) }

    func events(of cluster: MonitoredCluster) throws -> [ConsoleEvent] {
      let snapshots = service.catalog.snapshots.filter { $0.source.id == cluster.id }.map(\.identifier)
      let sources = [
        "db-cluster": [cluster.name], "db-instance": Array(cluster.names.values), "db-cluster-snapshot": snapshots,
      ]
      return service.events(since: cluster.record?.created ?? 0).filter { event in
        event.region == cluster.record?.region && sources[event.sourceType]?.contains(event.source) == true
      }.map { ConsoleEvent(time: $0.time, kind: $0.category, text: "\($0.source): \($0.message)") }
    }

    /// All snapshots, including those of deleted clusters, the latest first.
    var snapshots: [JSON] {
      let catalog = service.catalog
      return catalog.snapshots.reversed().map { snapshot in
        let cluster = catalog.cluster(id: snapshot.source.id)
        return [
          "name": snapshot.identifier, "region": snapshot.region, "time": snapshot.created,
          "status": service.reportedStatus(of: snapshot), "engine": snapshot.source.engine,
          "cluster": (cluster ?? snapshot.source).identifier, "isClusterDeleted": cluster == nil,
        ]
      }
    }
    func steps(of action: ConsoleRequest.Action, onSnapshot request: ConsoleRequest) throws -> [ConsoleStep] {
      let snapshot = try service.catalog.snapshot(
        request.word(\.snapshot, "a snapshot"), in: request.word(\.target, "a Region"))
      guard action == .deleteSnapshot else {
        return try copy(of: snapshot.source, request, isClone: false, region: snapshot.region)
      }
      let members: Members = [("DBClusterSnapshotIdentifier", .string(snapshot.identifier))]
      return [rds("DeleteDBClusterSnapshot", members, region: snapshot.region)]
    }

    func creation(_ request: ConsoleRequest) throws -> [ConsoleStep] {
      let (name, engine) = (try request.word(\.name, "a name"), try request.word(\.engine, "an engine"))
      let region = try request.target == nil ? Self.defaultRegion : request.word(\.target, "a Region")
      var members: Members = [
        ("DBClusterIdentifier", .string(name)), ("Engine", .string(engine)), ("MasterUsername", "master"),
        ("MasterUserPassword", .string(request.password ?? "")), ("DatabaseName", "app"),
      ]
      members.append(("BacktrackWindow", 86_400))
      let instances = (0...min(15, request.readers ?? 1)).map {
        instance("\(name)-\($0 + 1)", in: name, engine: engine, class: Self.defaultClass, region: region)
      }
      return [rds("CreateDBCluster", members, region: region)] + instances
    }

    func steps(of action: ConsoleRequest.Action, _ request: ConsoleRequest, on cluster: MonitoredCluster) throws
      -> [ConsoleStep]
    {
      guard let record = cluster.record else { return [] }
      func step(_ operation: String, _ more: Members = []) -> ConsoleStep {
        rds(operation, [("DBClusterIdentifier", .string(cluster.name))] + more, region: record.region)
      }
      func removal(_ name: String) -> ConsoleStep {
        rds("DeleteDBInstance", [("DBInstanceIdentifier", .string(name))], region: record.region)
      }
      let target = request.instance.map(cluster.name(ofInstance:))
      switch action {
      case .create, .restoreSnapshot, .deleteSnapshot: return []
      case .start: return [step("StartDBCluster")]
      case .stop: return [step("StopDBCluster")]
      case .delete:
        guard !record.hasDeletionProtection, service.catalog.globalCluster(of: record) == nil else {
          throw ControlError("This cluster has deletion protection or belongs to a global cluster. Change that first.")
        }
        let taken = Set(service.catalog.snapshots.map(\.identifier))
        let stem = cluster.name.prefix(50).split(separator: "-").joined(separator: "-")
        let final = (1...).lazy.map { "\(stem)-final-\($0)" }.first { !taken.contains($0) } ?? ""
        let readersFirst = (cluster.state?.instances ?? []).sorted { !$0.isWriter && $1.isWriter }
        return readersFirst.map { removal($0.record.identifier) }
          + [step("DeleteDBCluster", [("FinalDBSnapshotIdentifier", .string(final))])]
      case .failover:
        return [step("FailoverDBCluster", target.map { [("TargetDBInstanceIdentifier", .string($0))] } ?? [])]
      case .addReader:
        return [instance(try request.word(\.name, "a name"), in: cluster.name, like: record, region: record.region)]
      case .removeInstance, .reboot:
        guard let target, cluster.names.values.contains(target) else {
          throw ControlError("The cluster has no such instance.")
        }
        let reboot = rds("RebootDBInstance", [("DBInstanceIdentifier", .string(target))], region: record.region)
        return [action == .reboot ? reboot : removal(target)]
      case .set:
        return try ServiceSettings(of: record, self).steps(changing: request.name ?? "", to: request.value ?? "")
      case .killWriter, .loseZone, .restoreZone: return [try .drill(action, request, in: cluster.directory)]
      case .snapshot:
        return [
          step(
            "CreateDBClusterSnapshot", [("DBClusterSnapshotIdentifier", .string(try request.word(\.name, "a name")))])
        ]
      case .backtrack: return [step("BacktrackDBCluster", [("BacktrackTo", .string(try request.timestamp()))])]
      case .switchover: return [try switchover(of: record, to: request.word(\.target, "a Region"))]
      case .restore, .clone: return try copy(of: record, request, isClone: action == .clone, region: record.region)
      }
    }

    private func copy(of source: ClusterRecord, _ request: ConsoleRequest, isClone: Bool, region: String) throws
      -> [ConsoleStep]
    {
      let name = try request.word(\.name, "a name")
      var members: Members = [("DBClusterIdentifier", .string(name))]
      if let id = request.snapshot {
        let snapshot = service.catalog.snapshots.first { $0.id == id }?.identifier ?? id
        members += [
          ("SnapshotIdentifier", .string(snapshot)), ("Engine", .string(InstalledEngine.rdsName(of: source.engine))),
        ]
      } else {
        members += [
          ("SourceDBClusterIdentifier", .string(source.identifier)),
          ("RestoreToTime", .string(try request.timestamp())),
          ("RestoreType", isClone ? "copy-on-write" : "full-copy"),
        ]
      }
      // If the source is the snapshot of a deleted cluster, its parameter group may no longer exist.
      if let group = source.parameterGroup,
        (try? service.catalog.parameterGroup(group, kind: .cluster, region: region)) != nil
      {
        members.append(("DBClusterParameterGroupName", .string(group)))
      }
      if let range = source.serverless {
        let limits: AWSValue = ["MinCapacity": .double(range.minimum), "MaxCapacity": .double(range.maximum)]
        members.append(("ServerlessV2ScalingConfiguration", limits))
      }
      let operation = request.snapshot == nil ? "RestoreDBClusterToPointInTime" : "RestoreDBClusterFromSnapshot"
      return [rds(operation, members, region: region), instance(name + "-1", in: name, like: source, region: region)]
    }
    private func switchover(of cluster: ClusterRecord, to region: String) throws -> ConsoleStep {
      let catalog = service.catalog
      guard let global = catalog.globalCluster(of: cluster),
        let target = global.members.compactMap(catalog.member(id:)).first(where: { $0.region == region })
      else { throw ControlError("The global cluster has no member in \(region).") }
      let arn = "arn:aws:rds:\(region):000000000000:cluster:\(target.identifier)"
      let members: Members = [
        ("GlobalClusterIdentifier", .string(global.identifier)), ("TargetDbClusterIdentifier", .string(arn)),
      ]
      return rds("SwitchoverGlobalCluster", members, region: cluster.region)
    }

    private func instance(_ name: String, in cluster: String, like model: ClusterRecord, region: String) -> ConsoleStep
    {
      let size =
        model.instances.first?.instanceClass
        ?? (model.serverless == nil ? Self.defaultClass : InstanceRecord.serverlessClass)
      return instance(
        name, in: cluster, engine: InstalledEngine.rdsName(of: model.engine), class: size, region: region)
    }
    private func instance(_ name: String, in cluster: String, engine: String, class size: String, region: String)
      -> ConsoleStep
    {
      let members = [
        ("DBInstanceIdentifier", name), ("DBClusterIdentifier", cluster), ("Engine", engine), ("DBInstanceClass", size),
      ]
      return rds("CreateDBInstance", members.map { ($0, .string($1)) }, region: region)
    }

    func rds(_ operation: String, _ members: Members, region: String) -> ConsoleStep {
      call(operation, of: .rds, members, region: region)
    }
    /// Returns a step that calls an operation, with the command of the AWS CLI that does the same.
    func call(_ operation: String, of api: AWSService, _ members: Members, region: String) -> ConsoleStep {
      let options: [String] = members.map { name, value in
        if case .bool(let isOn) = value { return (isOn ? "--" : "--no-") + Self.option(name) }
        return "--\(Self.option(name)) "
          + (name == "MasterUserPassword" ? "\"$PASSWORD\"" : ShellWord.quoted(value.string ?? value.json))
      }
      let command = ConsoleStep.line(["aws", api.rawValue, Self.option(operation), "--region", region])
      return ConsoleStep(command: ([command] + options).joined(separator: " ")) {
        try await dispatcher.perform(operation, of: api, input: .object(Dictionary(members) { $1 }), region: region)
        return ""
      }
    }
    /// Returns the name in the AWS CLI, such as `db-cluster-identifier` for `DBClusterIdentifier`.
    private static func option(_ name: String) -> String {
      name.matches(of: /[A-Z][a-z]+|[A-Z]+[0-9]*(?![a-z])/).map { $0.output.lowercased() }.joined(separator: "-")
    }
  }
#endif
