#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The operations of RDS Proxy that concern the one target group of a proxy, which is named `default`.
    var proxyTargetOperations: [AWSOperation] {
      let (group, paging) = (["DBProxyName", "TargetGroupName"], ["Filters", "MaxRecords", "Marker"])
      return [
        AWSOperation(.rds, "RegisterDBProxyTargets", members: group + ["DBClusterIdentifiers"]) { request in
          let cluster = try targetCluster(request)
          let proxy = try await changeProxy(request) { proxy, catalog in
            guard proxy.cluster.flatMap(catalog.cluster(id:)) == nil else {
              throw AWSError(
                "DBProxyTargetAlreadyRegisteredFault", "The proxy already has a target. Deregister it first.")
            }
            proxy.cluster = cluster.id
          }
          return ["DBProxyTargets": .list(targets(of: proxy))]
        },
        AWSOperation(.rds, "DeregisterDBProxyTargets", members: group + ["DBClusterIdentifiers"]) { request in
          let cluster = try targetCluster(request)
          _ = try await changeProxy(request) { proxy, _ in
            guard proxy.cluster.take() == cluster.id else {
              throw AWSError("DBProxyTargetNotFoundFault", "Cluster \(cluster.identifier) is not the proxy's target.")
            }
          }
          return [:]
        },
        AWSOperation(.rds, "DescribeDBProxyTargets", members: group + paging) { request in
          try Self.checkGroup(request)
          return ["Targets": .list(targets(of: try Self.namedProxy(request, in: service.catalog)))]
        },
        AWSOperation(.rds, "DescribeDBProxyTargetGroups", members: group + paging) { request in
          try Self.checkGroup(request)
          return ["TargetGroups": [Self.targetGroup(of: try Self.namedProxy(request, in: service.catalog))]]
        },
        AWSOperation(.rds, "ModifyDBProxyTargetGroup", members: group + ["ConnectionPoolConfig"]) { request in
          try Self.checkGroup(request)
          let pool = request["ConnectionPoolConfig"]
          guard pool["InitQuery"].string ?? "" == "" else {
            throw AWSError.rdsValue(
              "InitQuery is not supported, because settings are reset; use ALTER ROLE … SET instead.")
          }
          guard (0...100).contains(pool["MaxIdleConnectionsPercent"].int ?? 0) else {
            throw AWSError.rdsValue("MaxIdleConnectionsPercent must be from 0 to 100.")
          }
          let proxy = try await changeProxy(request) { proxy, _ in
            proxy.settings.maxConnectionsPercent =
              pool["MaxConnectionsPercent"].int ?? proxy.settings.maxConnectionsPercent
            var stored = proxy.annotations[attribute: "ConnectionPoolConfig"].object ?? [:]
            stored.merge(pool.object ?? [:]) { $1 }
            proxy.annotations[attribute: "ConnectionPoolConfig"] = .object(stored)
            proxy.idlePercent = stored["MaxIdleConnectionsPercent"]?.int.map { min(max($0, 0), 100) }
          }
          return ["DBProxyTargetGroup": Self.targetGroup(of: proxy)]
        },
      ]
    }

    private static func checkGroup(_ request: AWSRequest) throws {
      _ = try request.filters(allowing: [])
      guard request.given("TargetGroupName") ?? "default" != "default" else { return }
      throw AWSError("DBProxyTargetGroupNotFoundFault", "A proxy has only the target group 'default'.")
    }
    private func targetCluster(_ request: AWSRequest) throws -> ClusterRecord {
      try Self.checkGroup(request)
      guard let names = request["DBClusterIdentifiers"].strings, names.count == 1 else {
        throw AWSError.rdsValue("Specify exactly one cluster in DBClusterIdentifiers.")
      }
      return try service.catalog.cluster(names[0], in: request.region)
    }
    private static func targetGroup(of proxy: ProxyRecord) -> AWSValue {
      let defaults: [String: AWSValue] = ["MaxIdleConnectionsPercent": 50, "ConnectionBorrowTimeout": 120]
      var pool = defaults.merging(proxy.annotations[attribute: "ConnectionPoolConfig"].object ?? [:]) { $1 }
      pool["MaxConnectionsPercent"] = AWSValue(proxy.settings.maxConnectionsPercent)
      return [
        "DBProxyName": .string(proxy.name), "TargetGroupName": "default", "IsDefault": true, "Status": "available",
        "TargetGroupArn": .string(arn("target-group", proxy.id, region: proxy.region)),
        "ConnectionPoolConfig": .object(pool), "CreatedDate": AWSValue(nanoseconds: proxy.created),
      ]
    }
    /// Describes the cluster and its instances, whose health is what the cluster has reported last.
    private func targets(of proxy: ProxyRecord) -> [AWSValue] {
      guard let cluster = proxy.cluster.flatMap(service.catalog.cluster(id:)) else { return [] }
      let (state, port) = (service.state(of: cluster), AWSValue(Int(cluster.port)))
      let tracked: AWSValue = ["Type": "TRACKED_CLUSTER", "RdsResourceId": .string(cluster.identifier), "Port": port]
      return [tracked]
        + state.instances.map { instance in
          var health: AWSValue = ["State": "AVAILABLE"]
          if instance.status != .available || state.proxy?.problem != nil {
            let description = state.proxy?.problem ?? "The instance is \(instance.status.rawValue)."
            health = ["State": "UNAVAILABLE", "Reason": "UNREACHABLE", "Description": .string(description)]
          } else if state.proxy?.address == nil {
            health = ["State": "REGISTERING"]
          } else if !instance.isWriter, proxy.readerEndpoint == nil {
            health = ["State": "UNUSED"]
          }
          return [
            "Type": "RDS_INSTANCE", "RdsResourceId": .string(instance.record.identifier), "Port": port,
            "TargetArn": .string(Self.arn("db", instance.record.identifier, region: cluster.region)),
            "Endpoint": host(instance.address), "TrackedClusterId": .string(cluster.identifier),
            "Role": instance.isWriter ? "READ_WRITE" : "READ_ONLY", "TargetHealth": health,
          ]
        }
    }
  }
#endif
