import BorealisSystem

extension ParameterGroupRecord.Kind {
  var resource: LifecycleError.Resource { self == .cluster ? .clusterParameterGroup : .instanceParameterGroup }
}

extension ParameterGroupRecord {
  /// Whether this is the default group of an engine version, which sets no parameters and cannot be changed.
  public var isDefault: Bool { name.hasPrefix("default.") }
}

extension Catalog {
  /// Returns the parameter groups of a Region, including the default group of each family; may block.
  ///
  /// A family is an engine together with its major version, such as `aurora-postgresql15`.
  public func parameterGroups(_ kind: ParameterGroupRecord.Kind, in region: String) -> [ParameterGroupRecord] {
    let defaults = InstalledEngine.all.map { engine in
      ParameterGroupRecord(
        region: region, kind: kind, name: "default." + engine.family, family: engine.family,
        description: "Default \(kind == .cluster ? "cluster " : "")parameter group for \(engine.family)")
    }
    return defaults + parameterGroups.filter { $0.kind == kind && $0.region == region }
  }

  /// Returns a parameter group, which may be a default group; may block.
  public func parameterGroup(_ name: String, kind: ParameterGroupRecord.Kind, region: String) throws(LifecycleError)
    -> ParameterGroupRecord
  {
    if let index = index(ofGroup: name.lowercased(), kind, region) { return parameterGroups[index] }
    guard let group = parameterGroups(kind, in: region).first(where: { $0.name == name.lowercased() }) else {
      throw LifecycleError(.notFound, kind.resource, "The \(kind) parameter group \(name) does not exist in \(region).")
    }
    return group
  }

  /// Checks that a group suits the engine and version of a cluster, and returns its name, or nil for a default group.
  func checkParameterGroup(_ name: String, kind: ParameterGroupRecord.Kind, for cluster: ClusterRecord)
    throws(LifecycleError) -> String?
  {
    let group = try parameterGroup(name, kind: kind, region: cluster.region)
    // `majorVersion` is nil except for PostgreSQL, so a cluster of aurora-mysql accepts every family of that engine.
    // One installed server runs all versions of aurora-mysql, so those families have the same parameters.
    let family = InstalledEngine.rdsName(of: cluster.engine) + (cluster.majorVersion.map(String.init) ?? "")
    guard group.family.hasPrefix(family) else {
      throw LifecycleError(
        .invalidCombination, kind.resource,
        "The parameter group \(group.name) has the family \(group.family), so it cannot be used with \(family); "
          + "specify a \(kind) parameter group of that family.")
    }
    return group.isDefault ? nil : group.name
  }

  /// Returns the parameters that all servers of a cluster share: its cluster group, overridden by its instances'
  /// groups.
  public func parameters(of cluster: ClusterRecord) -> [String: String] {
    instanceGroups(of: cluster).reduce(storedGroup(cluster.parameterGroup, .cluster, cluster.region)?.parameters ?? [:])
    {
      $0.merging($1.parameters) { $1 }
    }
  }

  /// Throws `.invalidCombination` if the groups of a cluster's instances give a parameter different values.
  package func checkParameters(of cluster: ClusterRecord) throws(LifecycleError) {
    let (groups, effective) = (instanceGroups(of: cluster), parameters(of: cluster))
    guard let name = groups.flatMap(\.parameters).filter({ effective[$0.key] != $0.value }).map(\.key).min() else {
      return
    }
    let names = Set(groups.filter { $0.parameters[name] != nil }.map(\.name)).sorted().joined(separator: " and ")
    throw LifecycleError(
      .invalidCombination, .instanceParameterGroup,
      "The parameter groups \(names) give \(name) different values, but all instances of cluster "
        + "\(cluster.identifier) share their parameters; use the same value in each group.")
  }

  func index(ofGroup name: String?, _ kind: ParameterGroupRecord.Kind, _ region: String) -> Int? {
    parameterGroups.firstIndex { $0.name == name && $0.kind == kind && $0.region == region }
  }
  private func storedGroup(_ name: String?, _ kind: ParameterGroupRecord.Kind, _ region: String)
    -> ParameterGroupRecord?
  {
    index(ofGroup: name, kind, region).map { parameterGroups[$0] }
  }
  private func instanceGroups(of cluster: ClusterRecord) -> [ParameterGroupRecord] {
    cluster.instances.filter { !$0.isDeleting }.compactMap { storedGroup($0.parameterGroup, .instance, cluster.region) }
  }
  /// Returns the index of a group in `parameterGroups`, or throws if it is a default group or does not exist.
  func index(ofOwnGroup name: String, _ kind: ParameterGroupRecord.Kind, _ region: String) throws(LifecycleError) -> Int
  {
    let group = try parameterGroup(name, kind: kind, region: region)
    guard let index = index(ofGroup: group.name, kind, region) else {
      throw LifecycleError(
        .invalidValue, kind.resource,
        "\(group.name) is a default parameter group, which cannot be changed or deleted; create a group of your own.")
    }
    return index
  }
  fileprivate func clusters(using group: ParameterGroupRecord) -> [ClusterRecord] {
    clusters.filter { cluster in
      let names = group.kind == .cluster ? [cluster.parameterGroup] : cluster.instances.map(\.parameterGroup)
      let next = [cluster.upgrade, cluster.deferredVersion].map {
        group.kind == .cluster ? $0?.clusterGroup : $0?.instanceGroup
      }
      return cluster.region == group.region && (names + next).contains { $0?.lowercased() == group.name }
    }
  }

  /// Sets and removes parameters of a group without checking their values.
  package mutating func setParameters(
    _ values: [String: String?], ofGroup name: String, kind: ParameterGroupRecord.Kind, region: String
  ) throws(LifecycleError) {
    let index = try index(ofOwnGroup: name, kind, region)
    for (name, value) in values { parameterGroups[index].parameters[name.lowercased()] = value }
    for cluster in clusters(using: parameterGroups[index]) { try checkParameters(of: cluster) }
  }
}

extension LifecycleService {
  /// Creates a parameter group that sets no parameters yet.
  @discardableResult
  public func createParameterGroup(
    _ name: String, kind: ParameterGroupRecord.Kind, family: String, description: String, in region: String,
    annotations: Annotations = Annotations()
  ) async throws -> ParameterGroupRecord {
    try await createParameterGroup(
      name, kind: kind, family: family, description: description, in: region, annotations: annotations, parameters: [:])
  }
  /// Creates a parameter group with `parameters`, which are not validated because they are copied from another group.
  package func createParameterGroup(
    _ name: String, kind: ParameterGroupRecord.Kind, family: String, description: String, in region: String,
    annotations: Annotations, parameters: [String: String]
  ) async throws -> ParameterGroupRecord {
    let name = name.lowercased()
    guard name.utf8.count <= 255, name.wholeMatch(of: /[a-z]([.-]?[a-z0-9])*/) != nil, !name.hasPrefix("default.")
    else {
      throw LifecycleError(
        .invalidValue, kind.resource,
        "'\(name)' is not a valid name for a parameter group; use up to 255 letters, digits and single hyphens, begin "
          + "with a letter, and do not begin with 'default.'.")
    }
    return try await change { catalog in
      guard catalog.index(ofGroup: name, kind, region) == nil else {
        throw LifecycleError(
          .alreadyExists, kind.resource, "The \(kind) parameter group \(name) already exists; choose another name.")
      }
      var group = ParameterGroupRecord(
        region: region, kind: kind, name: name, family: try InstalledEngine.find(family: family).family,
        description: description, annotations: annotations)
      group.parameters = parameters
      catalog.parameterGroups.append(group)
      return group
    }
  }

  /// Sets parameters of a group, or resets those whose value is nil; the clusters that use the group then load them.
  ///
  /// A value that takes effect only when a server starts is first tried on a temporary server, which takes a few
  /// seconds.
  public func modifyParameterGroup(
    _ name: String, kind: ParameterGroupRecord.Kind, in region: String, values: [String: String?]
  ) async throws {
    try await checkParameters(values, ofGroup: name, kind: kind, in: region)
    try await change { try $0.setParameters(values, ofGroup: name, kind: kind, region: region) }
  }

  /// Throws `.invalidValue` if users may not set `values`, or if the server of the group's family rejects them.
  package func checkParameters(
    _ values: [String: String?], ofGroup name: String, kind: ParameterGroupRecord.Kind, in region: String
  ) async throws {
    let changes = Dictionary(values.map { ($0.key.lowercased(), $0.value) }) { $1 }
    try await onThread(throwing: { [catalog, directory] in
      let group = catalog.parameterGroups[try catalog.index(ofOwnGroup: name, kind, region)]
      let (kept, set) = (group.parameters.filter { changes[$0.key] != .some(nil) }, changes.compactMapValues(\.self))
      if set.isEmpty { return }
      try InstalledEngine.find(family: group.family).check(
        set, over: kept, in: directory + "/parameter-checks", allowing: catalog.furtherExtensions)
    })
  }

  /// Deletes a parameter group that no cluster or instance uses.
  public func deleteParameterGroup(_ name: String, kind: ParameterGroupRecord.Kind, in region: String) async throws {
    try await change { catalog in
      let index = try catalog.index(ofOwnGroup: name, kind, region)
      if let user = catalog.clusters(using: catalog.parameterGroups[index]).first {
        throw LifecycleError(
          .invalidState, kind.resource,
          "The parameter group \(name) is in use in cluster \(user.identifier); assign another group first.")
      }
      catalog.parameterGroups.remove(at: index)
    }
  }
}
