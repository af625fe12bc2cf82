#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    /// The operations that tag RDS resources.
    var tagOperations: [AWSOperation] {
      [
        AWSOperation(.rds, "AddTagsToResource", members: ["ResourceName", "Tags"]) { request in
          let (resource, tags) = (try TaggedResource(request), try request.tags())
          try await service.change { try resource.update(in: &$0) { try $0.add(tags: tags) } }
          return [:]
        },
        AWSOperation(.rds, "RemoveTagsFromResource", members: ["ResourceName", "TagKeys"]) { request in
          let (resource, keys) = (try TaggedResource(request), request["TagKeys"].strings ?? [])
          try await service.change { try resource.update(in: &$0) { for key in keys { $0.tags[key] = nil } } }
          return [:]
        },
        AWSOperation(.rds, "ListTagsForResource", members: ["ResourceName"]) { request in
          let resource = try TaggedResource(request)
          return ["TagList": try await onThread(throwing: { try resource.annotations(in: service) }).tagList]
        },
      ]
    }
  }

  /// The resource that the ARN in a request's `ResourceName` identifies.
  private struct TaggedResource: Sendable {
    private static let kinds: [Substring: LifecycleError.Resource] = [
      "cluster": .cluster, "db": .instance, "cluster-endpoint": .endpoint, "cluster-snapshot": .snapshot,
      "snapshot": .snapshot, "cluster-pg": .clusterParameterGroup, "pg": .instanceParameterGroup,
      "global-cluster": .globalCluster,
    ]

    private static let otherTypes: [Substring] = ["subgrp", "db-proxy", "db-proxy-endpoint", "deployment"]

    private let type: Substring
    /// The kind of the resource, or nil for one of `otherTypes`.
    private let kind: LifecycleError.Resource?
    private let region: String
    private let name: String

    init(_ request: AWSRequest) throws {
      let arn = request.requiredText("ResourceName")
      guard let match = arn.wholeMatch(of: /arn:aws:rds:([^:]*):([0-9]+):([a-z-]+):(.+)/),
        match.2 == APIContext.account, Self.otherTypes.contains(match.3) || Self.kinds[match.3] != nil
      else {
        throw AWSError(
          "InvalidParameterValue", "'\(arn)' is not the ARN of an RDS resource; use the ARN from its description.")
      }
      (type, kind, region, name) = (match.3, Self.kinds[match.3], String(match.1), match.4.lowercased())
    }

    func update(in catalog: inout Catalog, _ change: (inout Annotations) throws -> Void) throws {
      if let kind { return try catalog.withAnnotations(of: kind, name, in: region, change) }
      if type == "deployment" {
        return try catalog.update(deployment: catalog.deployment(id: name).id) { try change(&$0.annotations) }
      }
      guard type == "subgrp" else {
        try catalog.update(proxy: name) { proxy in
          guard type == "db-proxy-endpoint" else { return try change(&proxy.annotations) }
          guard var endpoint = proxy.readerEndpoint else {
            throw LifecycleError(.notFound, nil, "The endpoint was deleted.")
          }
          try change(&endpoint.annotations)
          proxy.readerEndpoint = endpoint
        }
        return
      }
      var annotations = Annotations(tags: try catalog.ownSubnetGroup(name, region: region)["Tags"].textMembers)
      try change(&annotations)
      catalog[subnetGroup: name, region]["Tags"].textMembers = annotations.tags
    }

    /// Returns the resource's tags and stored API settings.
    ///
    /// Default parameter groups, the default subnet group and readers that auto scaling has added have none.
    func annotations(in service: LifecycleService) throws -> Annotations {
      var (catalog, found) = (service.catalog, Annotations())
      switch kind {
      case .instance: return try service.instance(name, in: region).instance.record.annotations
      case .clusterParameterGroup: return try catalog.parameterGroup(name, kind: .cluster, region: region).annotations
      case .instanceParameterGroup: return try catalog.parameterGroup(name, kind: .instance, region: region).annotations
      case nil where name == "default": break
      default: try update(in: &catalog) { found = $0 }
      }
      return found
    }
  }
#endif
