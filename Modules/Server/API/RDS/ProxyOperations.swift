#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The fields of a request that are stored with a proxy, and returned unchanged in its description.
    private static let storedMembers = ["RoleArn", "DebugLogging", "DefaultAuthScheme"]
    /// The network settings, which are also stored and returned, but have no effect.
    private static let networkMembers = [
      "VpcSubnetIds", "VpcSecurityGroupIds", "EndpointNetworkType", "TargetConnectionNetworkType",
    ]

    /// The operations of RDS Proxy that concern a proxy and its endpoints.
    var proxyOperations: [AWSOperation] {
      let settings = ["DBProxyName", "Auth", "RequireTLS", "IdleClientTimeout"] + Self.storedMembers
      let (paging, endpoint) = (["Filters", "MaxRecords", "Marker"], "DBProxyEndpointName")
      let endpointSettings = ["TargetRole", "VpcSubnetIds", "VpcSecurityGroupIds", "EndpointNetworkType", "Tags"]
      return [
        AWSOperation(.rds, "CreateDBProxy", members: settings + Self.networkMembers + ["EngineFamily", "Tags"]) {
          request in
          ["DBProxy": describe(try await createProxy(request))]
        },
        AWSOperation(.rds, "ModifyDBProxy", members: settings + ["NewDBProxyName", "SecurityGroups"]) { request in
          let changed = try await changeProxy(request) { proxy, catalog in
            if let name = request.given("NewDBProxyName"), name.lowercased() != proxy.name {
              proxy.name = try Self.unusedProxyName(name, in: request.region, catalog)
            }
            try Self.read(request, into: &proxy.settings, &proxy.annotations)
          }
          return ["DBProxy": describe(changed)]
        },
        AWSOperation(.rds, "DeleteDBProxy", members: ["DBProxyName"]) { request in
          let proxy = try Self.namedProxy(request, in: service.catalog)
          try await service.change { $0.proxies.removeAll { $0.id == proxy.id } }
          return ["DBProxy": describe(proxy, status: "deleting")]
        },
        AWSOperation(.rds, "DescribeDBProxies", members: ["DBProxyName"] + paging) { request in
          try request.page(selectedProxies(request), as: "DBProxies", key: \.name) { describe($0) }
        },
        AWSOperation(.rds, "CreateDBProxyEndpoint", members: ["DBProxyName", endpoint] + endpointSettings) { request in
          ["DBProxyEndpoint": describeEndpoints(of: try await createProxyEndpoint(request))[1]]
        },
        AWSOperation(.rds, "DeleteDBProxyEndpoint", members: [endpoint]) { request in
          let name = request.requiredText(endpoint).lowercased()
          guard let proxy = try selectedProxies(request).first(where: { $0.readerEndpoint?.name == name }) else {
            throw Self.noProxyEndpoint(name)
          }
          try await service.change { _ = try $0.update(proxy: proxy.id) { $0.readerEndpoint = nil } }
          return ["DBProxyEndpoint": describeEndpoints(of: proxy, status: "deleting")[1]]
        },
        AWSOperation(.rds, "DescribeDBProxyEndpoints", members: ["DBProxyName", endpoint] + paging) { request in
          let name = request.given(endpoint)?.lowercased()
          let found = try selectedProxies(request).flatMap { describeEndpoints(of: $0) }
            .filter { name == nil || $0[endpoint].string == name }
          if let name, found.isEmpty { throw Self.noProxyEndpoint(name) }
          return try request.page(found, as: "DBProxyEndpoints", key: { $0["Endpoint"].string ?? "" }, describe: { $0 })
        },
      ]
    }

    static func namedProxy(_ request: AWSRequest, in catalog: Catalog) throws -> ProxyRecord {
      let name = request.requiredText("DBProxyName").lowercased()
      guard let proxy = catalog.proxies.first(where: { $0.name == name && $0.region == request.region }) else {
        throw AWSError("DBProxyNotFoundFault", "The proxy \(name.prefix(64)) was not found in \(request.region).")
      }
      return proxy
    }
    /// Changes the proxy that a request names.
    func changeProxy(_ request: AWSRequest, _ change: @escaping @Sendable (inout ProxyRecord, Catalog) throws -> Void)
      async throws -> ProxyRecord
    {
      try await service.change { catalog in
        let before = catalog
        return try catalog.update(proxy: Self.namedProxy(request, in: before).id) { try change(&$0, before) }
      }
    }
    private func selectedProxies(_ request: AWSRequest) throws -> [ProxyRecord] {
      _ = try request.filters(allowing: [])
      let catalog = service.catalog
      return try request.given("DBProxyName").map { _ in [try Self.namedProxy(request, in: catalog)] }
        ?? catalog.proxies.filter { proxy in proxy.region == request.region && request.sees { $0.reach(of: proxy) } }
    }
    private static func noProxyEndpoint(_ name: String) -> AWSError {
      AWSError("DBProxyEndpointNotFoundFault", "The proxy endpoint \(name.prefix(64)) was not found.")
    }
    private static func checkedName(_ name: String) throws -> String {
      guard name.utf8.count <= 63, name.wholeMatch(of: /[A-Za-z](-?[A-Za-z0-9])*/) != nil else {
        throw AWSError.rdsValue(
          "A name must have 1 to 63 letters, digits and single hyphens, begin with a letter, and not end with a hyphen."
        )
      }
      return name.lowercased()
    }
    private static func unusedProxyName(_ given: String, in region: String, _ catalog: Catalog) throws -> String {
      let name = try checkedName(given)
      guard !catalog.proxies.contains(where: { $0.name == name && $0.region == region }) else {
        throw AWSError("DBProxyAlreadyExistsFault", "The proxy \(name) already exists. Choose another name.")
      }
      return name
    }

    private func createProxy(_ request: AWSRequest) async throws -> ProxyRecord {
      guard request["EngineFamily"] == "POSTGRESQL" else {
        throw AWSError.rdsValue("There is no proxy for this engine family; only POSTGRESQL has one.")
      }
      var (settings, annotations) = (ProxySettings(), Annotations(tags: try request.tags()))
      settings.idleClientSeconds = 1800
      try Self.read(request, into: &settings, &annotations)
      return try await service.change { [service, settings, annotations] catalog in
        guard catalog.proxies.count < 250 else {
          throw AWSError("DBProxyQuotaExceededFault", "A service can have 250 proxies. Delete one first.")
        }
        let name = try Self.unusedProxyName(request.requiredText("DBProxyName"), in: request.region, catalog)
        return try service.addProxy(
          name, in: request.region, settings: settings, annotations: annotations, to: &catalog)
      }
    }
    private static func read(
      _ request: AWSRequest, into settings: inout ProxySettings, _ annotations: inout Annotations
    )
      throws
    {
      for member in storedMembers + networkMembers + ["Auth"] where request[member] != .null {
        annotations[attribute: member] = request[member]
      }
      if request["SecurityGroups"] != .null {
        annotations[attribute: "VpcSecurityGroupIds"] = request["SecurityGroups"]
      }
      let schemes = Set((annotations[attribute: "Auth"].list ?? []).map { $0["IAMAuth"].string ?? "DISABLED" })
      guard schemes.count <= 1, schemes.isSubset(of: ["DISABLED", "REQUIRED"]) else {
        throw AWSError.rdsValue(
          "A proxy takes either tokens or passwords; make all IAMAuth values REQUIRED or DISABLED.")
      }
      settings.requiresIAM = schemes == ["REQUIRED"] || annotations[attribute: "DefaultAuthScheme"] == "IAM_AUTH"
      settings.requiresTLS = request["RequireTLS"].bool ?? settings.requiresTLS
      settings.idleClientSeconds = request["IdleClientTimeout"].int ?? settings.idleClientSeconds
    }
    private func createProxyEndpoint(_ request: AWSRequest) async throws -> ProxyRecord {
      guard request["TargetRole"] == "READ_ONLY" else {
        throw AWSError.rdsValue(
          "An additional endpoint must have the TargetRole READ_ONLY; use the default one to write.")
      }
      let name = try Self.checkedName(request.requiredText("DBProxyEndpointName"))
      var annotations = Annotations(tags: try request.tags())
      for member in Self.networkMembers where request[member] != .null {
        annotations[attribute: member] = request[member]
      }
      return try await changeProxy(request) { [annotations] proxy, catalog in
        guard name != "default",
          !catalog.proxies.contains(where: { $0.region == request.region && $0.readerEndpoint?.name == name })
        else {
          throw AWSError(
            "DBProxyEndpointAlreadyExistsFault", "The endpoint \(name) already exists. Choose another name.")
        }
        guard proxy.readerEndpoint == nil else {
          throw AWSError(
            "DBProxyEndpointQuotaExceededFault", "A proxy can have one additional endpoint. Delete it first.")
        }
        proxy.readerEndpoint = ProxyRecord.ReaderEndpoint(name: name, annotations: annotations)
      }
    }

    private func describe(_ proxy: ProxyRecord, status: String = "available") -> AWSValue {
      var value: AWSValue = [
        "DBProxyName": .string(proxy.name), "DBProxyArn": .string(Self.arn("db-proxy", proxy.id, region: proxy.region)),
        "Status": .string(status), "EngineFamily": "POSTGRESQL", "Endpoint": host(proxy.address),
        "RequireTLS": .bool(proxy.settings.requiresTLS),
        "IdleClientTimeout": AWSValue(proxy.settings.idleClientSeconds),
        "DebugLogging": false, "CreatedDate": AWSValue(nanoseconds: proxy.created),
        "Auth": proxy.annotations[attribute: "Auth"],
      ]
      for member in Self.storedMembers + Self.networkMembers where proxy.annotations[attribute: member] != .null {
        value[member] = proxy.annotations[attribute: member]
      }
      return value
    }
    /// Describes the default endpoint, and then the reader endpoint if there is one.
    private func describeEndpoints(of proxy: ProxyRecord, status: String = "available") -> [AWSValue] {
      let own = (name: "default", created: proxy.created, annotations: proxy.annotations)
      let reader = proxy.readerEndpoint.map { (name: $0.name, created: $0.created, annotations: $0.annotations) }
      return ([own] + [reader].compactMap(\.self)).enumerated().map { index, endpoint in
        [
          "DBProxyEndpointName": .string(endpoint.name), "DBProxyName": .string(proxy.name), "Status": .string(status),
          "DBProxyEndpointArn": .string(
            Self.arn(index == 0 ? "db-proxy" : "db-proxy-endpoint", proxy.id, region: proxy.region)),
          "Endpoint": host(index == 0 ? proxy.address : proxy.readerAddress), "IsDefault": .bool(index == 0),
          "TargetRole": index == 0 ? "READ_WRITE" : "READ_ONLY", "CreatedDate": AWSValue(nanoseconds: endpoint.created),
          "VpcSubnetIds": endpoint.annotations[attribute: "VpcSubnetIds"],
          "VpcSecurityGroupIds": endpoint.annotations[attribute: "VpcSecurityGroupIds"],
        ]
      }
    }
  }
#endif
