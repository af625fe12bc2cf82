#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The operations of a cluster's endpoints.
    var endpointOperations: [AWSOperation] {
      let (name, cluster) = ("DBClusterEndpointIdentifier", "DBClusterIdentifier")
      let settings = [name, "EndpointType", "StaticMembers", "ExcludedMembers"]
      return [
        AWSOperation(.rds, "CreateDBClusterEndpoint", members: settings + [cluster, "Tags"]) { request in
          let source = Self.resource(request.requiredText(cluster), type: "cluster", region: request.region)
          let created = try await service.createEndpoint(
            request.requiredText(name), cluster: source.name, in: source.region, kind: try request.endpointKind ?? .any,
            staticMembers: request["StaticMembers"].strings, excludedMembers: request["ExcludedMembers"].strings,
            annotations: Annotations(tags: try request.tags()))
          return describe(endpoint: created.endpoint, of: created.cluster, status: .creating)
        },
        AWSOperation(.rds, "ModifyDBClusterEndpoint", members: settings) { request in
          let (region, identifier) = request.namedEndpoint
          let changed = try await service.modifyEndpoint(
            identifier, in: region, kind: try request.endpointKind, staticMembers: request["StaticMembers"].strings,
            excludedMembers: request["ExcludedMembers"].strings)
          return describe(endpoint: changed.endpoint, of: changed.cluster, status: .modifying)
        },
        AWSOperation(.rds, "DeleteDBClusterEndpoint", members: [name]) { request in
          let deleted = try await service.deleteEndpoint(request.namedEndpoint.name, in: request.namedEndpoint.region)
          return describe(endpoint: deleted.endpoint, of: deleted.cluster, status: .deleting)
        },
        AWSOperation(.rds, "DescribeDBClusterEndpoints", members: [name, cluster, "Filters", "MaxRecords", "Marker"]) {
          try describeEndpoints($0)
        },
      ]
    }

    private func describeEndpoints(_ request: AWSRequest) throws -> AWSValue {
      let members = [
        "db-cluster-endpoint-type": "EndpointType", "db-cluster-endpoint-custom-type": "CustomEndpointType",
        "db-cluster-endpoint-id": "DBClusterEndpointIdentifier", "db-cluster-endpoint-status": "Status",
      ]
      let (filters, catalog) = (try request.filters(allowing: members.keys.sorted()), service.catalog)
      var clusters = catalog.clusters.filter { request.lists($0) }
      if let text = request["DBClusterIdentifier"].string {
        let named = Self.resource(text, type: "cluster", region: request.region)
        clusters = [try catalog.cluster(named.name, in: named.region)]
      }
      let wanted = request.namedEndpoint.name
      let endpoints = clusters.flatMap(endpoints(of:)).filter { endpoint in
        (wanted.isEmpty || endpoint["DBClusterEndpointIdentifier"].string == wanted)
          && filters.allSatisfy { name, values in
            values.contains { $0.lowercased() == endpoint[members[name] ?? ""].string?.lowercased() }
          }
      }
      return try request.page(
        endpoints, as: "DBClusterEndpoints",
        key: { "\($0["DBClusterIdentifier"].string ?? ""),\($0["Endpoint"].string ?? "")" }, describe: { $0 })
    }

    private func endpoints(of cluster: ClusterRecord) -> [AWSValue] {
      let state = service.state(of: cluster)
      let statuses: [ClusterState.Status: String] = [
        .creating: "creating", .deleting: "deleting", .stopped: "inactive", .failed: "inactive",
      ]
      let builtIn = [("WRITER", cluster.writerAddress), ("READER", cluster.readerAddress)].map {
        type, address -> AWSValue in
        [
          "DBClusterIdentifier": .string(cluster.identifier), "Endpoint": host(address),
          "EndpointType": .string(type), "Status": .string(statuses[state.status] ?? "available"),
        ]
      }
      return builtIn
        + cluster.endpoints.map {
          describe(endpoint: $0, of: cluster, status: state.endpoints[$0.id] ?? .creating)
        }
    }

    private func describe(endpoint: EndpointRecord, of cluster: ClusterRecord, status: ClusterState.Status)
      -> AWSValue
    {
      func identifiers(_ members: [String]) -> AWSValue {
        AWSValue(cluster.instances.filter { members.contains($0.id) }.map(\.identifier))
      }
      return [
        "DBClusterEndpointIdentifier": .string(endpoint.identifier), "DBClusterIdentifier": .string(cluster.identifier),
        "DBClusterEndpointResourceIdentifier": .string(endpoint.id), "Endpoint": host(cluster.address(of: endpoint)),
        "Status": .string(
          status == .stopped || status == .available && endpoint.staticMembers == [] ? "inactive" : status.rawValue),
        "EndpointType": "CUSTOM",
        "CustomEndpointType": .string(endpoint.kind.rawValue.uppercased()),
        "StaticMembers": identifiers(endpoint.staticMembers ?? []),
        "ExcludedMembers": identifiers(endpoint.excludedMembers),
        "DBClusterEndpointArn": .string(Self.arn("cluster-endpoint", endpoint.identifier, region: cluster.region)),
      ]
    }
  }

  extension AWSRequest {
    fileprivate var namedEndpoint: (region: String, name: String) {
      APIContext.resource(requiredText("DBClusterEndpointIdentifier"), type: "cluster-endpoint", region: region)
    }
    fileprivate var endpointKind: CustomEndpoint.Kind? {
      get throws {
        guard let text = self["EndpointType"].string else { return nil }
        guard let kind = CustomEndpoint.Kind(rawValue: text.lowercased()) else {
          throw AWSError("InvalidParameterValue", "The endpoint type '\(text)' is not supported; use READER or ANY.")
        }
        return kind
      }
    }
  }
#endif
