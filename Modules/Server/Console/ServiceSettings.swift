#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  import BorealisLifecycle
  import Foundation

  /// Lists the settings of a service's cluster, and translates a change of one into operations of the API; blocks.
  ///
  /// A text is parsed as `borealis set` parses it. A setting that is not named here is stored in a tag.
  struct ServiceSettings {
    private typealias Members = ServiceBackend.Members
    /// The settings that the console changes; the service chooses the others.
    static var changeable: [String] {
      [
        "allow", "auditSQL", "backupDays", "iamCredentials", "parameters", "ports", "proxy", "readerScaling",
        "storageTier",
      ] + TaggedSettings.all.map(\.name)
    }

    private let backend: ServiceBackend
    private let catalog: Catalog
    private let cluster: ClusterRecord
    private var proxy: ProxyRecord? { catalog.proxies.first { $0.cluster == cluster.id } }

    init(of cluster: ClusterRecord, _ backend: ServiceBackend) {
      (self.backend, catalog, self.cluster) = (backend, backend.service.catalog, cluster)
    }

    /// Lists the settings in a host's file that the API supports.
    func listing(of file: ClusterFile) -> [ClusterFile.Entry] {
      withResources(file).listing.filter { entry in
        guard let feature = (try? ClusterSetting.named(entry.name))?.feature else { return true }
        return (try? feature.check(engine: cluster.engine, from: .api)) != nil
      }
    }
    /// Adds the settings that a host's file lacks, because the gateways and the leader apply them.
    private func withResources(_ hostFile: ClusterFile) -> ClusterFile {
      var file: ClusterFile = hostFile
      (file.allow, file.readerScaling) = (catalog.allowedNetworks(of: cluster), cluster.readerScaling)
      (file.proxy, file.ports) = (proxy?.effectiveSettings, ["cluster": cluster.port])
      return file
    }

    func steps(changing name: String, to text: String) throws -> [ConsoleStep] {
      let setting: String = try ClusterSetting.named(name).name
      guard Self.changeable.contains(setting) else { throw ControlError("The service chooses \(setting) itself.") }
      if setting == "iamCredentials" {
        guard let isOn = Bool(text == "default" ? "false" : text) else { throw ControlError("Enter true or false.") }
        return [modify("EnableIAMDatabaseAuthentication", .bool(isOn))]
      }
      var old: ClusterFile = withResources(
        ClusterFile(identifier: "trial", readers: 0, size: InstanceClass.localSmall.name))
      old.engine = cluster.engine
      old.parameters = cluster.parameterGroup.flatMap {
        try? catalog.parameterGroup($0, kind: .cluster, region: cluster.region).parameters
      }
      var new: ClusterFile = old
      try new.assign(name, text)
      switch setting {
      case "backupDays": return [modify("BackupRetentionPeriod", AWSValue(new.backupDays ?? 1))]
      case "storageTier": return [modify("StorageType", new.storageTier == "io-optimized" ? "aurora-iopt1" : "aurora")]
      case "ports":
        guard let port = new.ports?["cluster"] ?? new.engineKind.defaultPort,
          new.ports?.keys.contains(where: { $0 != "cluster" }) != true
        else { throw ControlError("All endpoints of this cluster have the same port. Change ports.cluster.") }
        return [modify("Port", AWSValue(Int(port)))]
      case "parameters", "auditSQL": return try steps(from: old.parameters ?? [:], to: new.parameters ?? [:])
      case "allow": return try steps(allowing: text.lowercased() == "all" ? ["0.0.0.0/0"] : new.allow)
      case "readerScaling": return try steps(scaling: new.readerScaling)
      case "proxy": return try steps(forProxy: new.proxy)
      default:
        let value: String? = text == "default" ? nil : text
        return [tag(TaggedSettings.prefix + name, value, of: "cluster:" + cluster.identifier)]
      }
    }

    private func steps(from old: [String: String], to given: [String: String]) throws -> [ConsoleStep] {
      let new: [String: String] = Dictionary(given.map { ($0.key.lowercased(), $0.value) }, uniquingKeysWith: min)
      guard let group = cluster.parameterGroup,
        catalog.clusters.count(where: { $0.region == cluster.region && $0.parameterGroup == group }) == 1
      else { throw ControlError("The cluster shares its parameter group. Give it one of its own first.") }
      let changed: [String] = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted()
      return [("Modify", true), ("Reset", false)].compactMap { verb, hasValue in
        let parameters: [AWSValue] = changed.filter { (new[$0] != nil) == hasValue }.map { name in
          var parameter: AWSValue = ["ParameterName": .string(name), "ApplyMethod": "pending-reboot"]
          if let value = new[name] { parameter["ParameterValue"] = .string(value) }
          return parameter
        }
        let members: Members = [("DBClusterParameterGroupName", .string(group)), ("Parameters", .list(parameters))]
        return parameters.isEmpty ? nil : rds(verb + "DBClusterParameterGroup", members)
      }
    }

    /// Gives the cluster a security group of its own with these networks, or the default group for nil.
    private func steps(allowing networks: [String]?) throws -> [ConsoleStep] {
      guard !cluster.isOnLoopback else {
        throw ControlError("The cluster listens only on loopback addresses. Start the service with --addresses.")
      }
      guard let networks else { return [modify("VpcSecurityGroupIds", [.string(SecurityGroupRecord.defaultName)])] }
      guard networks.count <= SecurityGroupRecord.networksMax else {
        throw ControlError("A security group can have \(SecurityGroupRecord.networksMax) networks. Enter fewer.")
      }
      let name: String = "allow-" + cluster.id.lowercased()
      let group: SecurityGroupRecord? = try? catalog.securityGroup(name, in: cluster.region)
      if let other = group.flatMap({ catalog.clusters(using: $0).first { $0.id != cluster.id } }) {
        throw ControlError("Cluster \(other.identifier) also uses the security group \(name). Give it another first.")
      }
      func change(_ verb: String, _ network: String) -> ConsoleStep {
        rds(verb + "DBSecurityGroupIngress", [("DBSecurityGroupName", .string(name)), ("CIDRIP", .string(network))])
      }
      let creation: Members = [("DBSecurityGroupName", .string(name)), ("DBSecurityGroupDescription", "Allow-list")]
      let present: [String] = group?.networks ?? []
      var steps: [ConsoleStep] = group == nil ? [rds("CreateDBSecurityGroup", creation)] : []
      // The additions come first if they fit, so that a client whose network is only widened is never refused.
      let added: [ConsoleStep] = networks.filter { !present.contains($0) }.map { change("Authorize", $0) }
      let removed: [ConsoleStep] = present.filter { !networks.contains($0) }.map { change("Revoke", $0) }
      steps += present.count + added.count <= SecurityGroupRecord.networksMax ? added + removed : removed + added
      return steps + [modify("VpcSecurityGroupIds", [.string(name)])]
    }

    private func steps(scaling text: String?) throws -> [ConsoleStep] {
      func step(_ operation: String, _ more: Members = []) -> ConsoleStep {
        let target: Members = [
          ("ServiceNamespace", "rds"), ("ResourceId", .string("cluster:" + cluster.identifier)),
          ("ScalableDimension", "rds:cluster:ReadReplicaCount"),
        ]
        return backend.call(operation, of: .autoScaling, target + more, region: cluster.region)
      }
      let registration: AWSValue? = try catalog.documents["scalable-target"]?[cluster.id].map {
        try JSONDecoder().decode(AWSValue.self, from: Data($0.utf8))
      }
      guard let text else { return cluster.readerScaling == nil ? [] : [step("DeregisterScalableTarget")] }
      guard let scaler = try? BuiltInScalers.readers(named: text), scaler.schedule.entries.isEmpty else {
        throw ControlError("A service scales readers only by target tracking. Enter a form such as 1-8 cpu 0.6.")
      }
      let (metric, value): (String, Double) =
        switch scaler.target {
        case .cpu(let share): ("CPUUtilization", (share * 1e6).rounded() / 1e4)
        case .connections(let count): ("DatabaseConnections", Double(count))
        }
      guard value >= 1 else { throw ControlError("Enter a CPU utilization of at least 0.01.") }
      let policy: AWSValue = [
        "PredefinedMetricSpecification": ["PredefinedMetricType": .string("RDSReaderAverage" + metric)],
        "TargetValue": .double(value), "ScaleOutCooldown": .integer(scaler.scaleOutCooldown.components.seconds),
        "ScaleInCooldown": .integer(scaler.scaleInCooldown.components.seconds),
      ]
      let name: String = registration?["Policy"]["PolicyName"].string ?? "readers"
      return [
        step(
          "RegisterScalableTarget",
          [("MinCapacity", AWSValue(scaler.range.lowerBound)), ("MaxCapacity", AWSValue(scaler.range.upperBound))]),
        step(
          "PutScalingPolicy",
          [
            ("PolicyName", .string(name)), ("PolicyType", "TargetTrackingScaling"),
            ("TargetTrackingScalingPolicyConfiguration", policy),
          ]),
      ]
    }

    /// Changes or deletes the cluster's proxy, or creates one with the cluster's name.
    private func steps(forProxy wanted: ProxySettings?) throws -> [ConsoleStep] {
      func step(_ operation: String, _ more: Members = []) -> ConsoleStep {
        rds(operation, [("DBProxyName", .string(proxy?.name ?? cluster.identifier))] + more)
      }
      guard let new = wanted else { return proxy == nil ? [] : [step("DeleteDBProxy")] }
      try Feature.proxy.check(engine: cluster.engine, from: .api)
      try new.validate()
      let old: ProxySettings = proxy?.effectiveSettings ?? ProxySettings()
      var rest: ProxySettings = new
      (rest.requiresTLS, rest.requiresIAM, rest.sessionRoles) = (old.requiresTLS, old.requiresIAM, old.sessionRoles)
      (rest.idleClientSeconds, rest.maxConnectionsPercent) = (old.idleClientSeconds, old.maxConnectionsPercent)
      guard rest == old else { throw ControlError("The service chooses the addresses, ports and mode of a proxy.") }
      guard !new.requiresIAM || cluster.acceptsIAMTokens == true else {
        throw ControlError("The cluster does not accept IAM tokens. Set iamCredentials to true first.")
      }
      var members: Members = [
        ("RequireTLS", .bool(new.requiresTLS)), ("IdleClientTimeout", AWSValue(new.idleClientSeconds)),
      ]
      if proxy == nil || new.requiresIAM != old.requiresIAM {
        members += [("Auth", [["IAMAuth": new.requiresIAM ? "REQUIRED" : "DISABLED"]]), ("DefaultAuthScheme", "NONE")]
      }
      // The API requires a role and subnets, which have no effect.
      let placeholders: Members = [
        ("RoleArn", "arn:aws:iam::000000000000:role/proxy"), ("VpcSubnetIds", ["subnet-a", "subnet-b"]),
      ]
      var steps: [ConsoleStep] = [step("ModifyDBProxy", members)]
      if proxy == nil {
        steps = [
          step("CreateDBProxy", [("EngineFamily", "POSTGRESQL")] + placeholders + members),
          step("RegisterDBProxyTargets", [("DBClusterIdentifiers", [.string(cluster.identifier)])]),
        ]
      }
      if new.maxConnectionsPercent != old.maxConnectionsPercent {
        let pool: AWSValue = ["MaxConnectionsPercent": AWSValue(new.maxConnectionsPercent)]
        steps.append(
          step("ModifyDBProxyTargetGroup", [("TargetGroupName", "default"), ("ConnectionPoolConfig", pool)]))
      }
      guard new.sessionRoles != old.sessionRoles else { return steps }
      guard let proxy else { throw ControlError("The cluster has no proxy. Set proxy to {} first.") }
      guard !new.sessionRoles.contains(where: { $0.contains(" ") }) else {
        throw ControlError("A service cannot give session pooling to a role whose name has a space. Rename the role.")
      }
      let roles: String? = new.sessionRoles.isEmpty ? nil : new.sessionRoles.joined(separator: " ")
      return steps + [tag(ProxyRecord.sessionRolesTag, roles, of: "db-proxy:" + proxy.id)]
    }

    private func rds(_ operation: String, _ members: Members) -> ConsoleStep {
      backend.rds(operation, members, region: cluster.region)
    }
    private func modify(_ member: String, _ value: AWSValue) -> ConsoleStep {
      rds(
        "ModifyDBCluster",
        [("DBClusterIdentifier", .string(cluster.identifier)), (member, value), ("ApplyImmediately", true)])
    }
    /// Sets a tag, or removes it for nil; `resource` is the end of the ARN.
    private func tag(_ key: String, _ value: String?, of resource: String) -> ConsoleStep {
      let name: Members = [("ResourceName", .string("arn:aws:rds:\(cluster.region):000000000000:\(resource)"))]
      guard let value else { return rds("RemoveTagsFromResource", name + [("TagKeys", [.string(key)])]) }
      return rds("AddTagsToResource", name + [("Tags", [["Key": .string(key), "Value": .string(value)]])])
    }
  }
#endif
