#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  /// Stores one kind of resource of an AWS API other than RDS, such as IAM roles, as JSON in the catalog.
  struct StoredResources: Sendable {
    private static let countMax = 1000

    let service: LifecycleService
    let kind: String
    /// The error code for a resource that does not exist.
    let missingCode: String
    /// Whether all Regions have the same resources.
    var isGlobal = false

    private func prefix(_ request: AWSRequest) -> String { isGlobal ? "/" : request.region + "/" }

    /// Returns the resources of the request's Region, or all resources if `isGlobal` is set, sorted by name.
    func all(for request: AWSRequest, in catalog: Catalog? = nil) -> [AWSValue] {
      let catalog = catalog ?? service.catalog
      let keys = catalog.documents[kind, default: [:]].keys.filter { $0.hasPrefix(prefix(request)) }
      return keys.sorted().map { catalog[kind: kind, key: $0] }
    }
    func get(_ name: String, for request: AWSRequest, in catalog: Catalog? = nil) throws -> AWSValue {
      let found = (catalog ?? service.catalog)[kind: kind, key: prefix(request) + name]
      guard found != .null else { throw AWSError(missingCode, "The \(kind) \(name.prefix(256)) does not exist.") }
      return found
    }
    /// Adds a resource, and refuses an existing name with the error code `duplicateCode`.
    func add(
      _ value: AWSValue, named name: String, for request: AWSRequest, duplicateCode: String, to catalog: inout Catalog
    )
      throws
    {
      guard catalog[kind: kind, key: prefix(request) + name] == .null else {
        throw AWSError(duplicateCode, "The \(kind) \(name) already exists. Choose another name.")
      }
      guard catalog.documents[kind]?.count ?? 0 < Self.countMax else {
        throw AWSError("LimitExceeded", "A service can have \(Self.countMax) of these resources. Delete one first.")
      }
      catalog[kind: kind, key: prefix(request) + name] = value
    }
    /// Runs `body` on a resource and on the rest of the catalog, and stores all its changes atomically.
    ///
    /// `body` can delete the resource by setting it to `.null`.
    @discardableResult
    func change<Value: Sendable>(
      _ name: String, for request: AWSRequest,
      _ body: @escaping @Sendable (inout AWSValue, inout Catalog) throws -> Value
    ) async throws -> Value {
      try await service.change { catalog in
        var value = try get(name, for: request, in: catalog)
        let result = try body(&value, &catalog)
        catalog[kind: kind, key: prefix(request) + name] = value
        return result
      }
    }
  }

  extension AWSValue {
    /// Removes `keys` from this map of tags and adds `new`, or throws if the result would exceed AWS's limits on tags.
    mutating func retag(adding new: [String: String] = [:], removing keys: [String] = []) throws {
      var annotations = Annotations(tags: textMembers.filter { !keys.contains($0.key) })
      try annotations.add(tags: new)
      textMembers = annotations.tags
    }
    /// Converts this map of tags to a list of structures whose two fields are named `key` and `value`.
    func tagList(_ key: String, _ value: String) -> AWSValue {
      .list(textMembers.sorted { $0.key < $1.key }.map { .object([key: .string($0.key), value: .string($0.value)]) })
    }
    /// Converts this list of structures, whose two fields are named `key` and `value`, to a map of tags.
    func tagMap(_ key: String, _ value: String) -> [String: String] {
      Dictionary((list ?? []).map { ($0[key].string ?? "", $0[value].string ?? "") }) { $1 }
    }
  }
#endif
