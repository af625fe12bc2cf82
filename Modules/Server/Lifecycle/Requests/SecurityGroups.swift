import BorealisSystem

/// A named list of the networks from which clients may connect to the clusters that use it.
public struct SecurityGroupRecord: Codable, Equatable, Sendable {
  /// The name of the group that applies to clusters without groups; it exists in every Region and is empty at first.
  public static let defaultName = "default"
  package static let networksMax: Int = 60

  /// The Region, within which `name` is unique.
  public let region: String
  /// The name of the group.
  public let name: String
  /// The user's description.
  public let description: String
  /// The networks in CIDR notation.
  public internal(set) var networks: [String] = []
  /// The rules of a group that was created through the EC2 API, or nil for any other group.
  package var rules: [Rule]?

  /// A rule that admits a network to a cluster of the group if that cluster's port is in `ports`.
  package struct Rule: Codable, Equatable, Sendable {
    let network: String
    let ports: ClosedRange<Int>

    package init(network: String, ports: ClosedRange<Int>) {
      self.network = network
      self.ports = ports
    }
  }
}

extension LifecycleService {
  /// Creates a security group without networks.
  public func createSecurityGroup(_ name: String, in region: String, description: String) async throws(LifecycleError) {
    let name = name.lowercased()
    guard name.wholeMatch(of: /[a-z][a-z0-9-]{0,254}/) != nil, description.utf8.count <= 1024 else {
      throw LifecycleError(
        .invalidValue, nil,
        "The name of a security group must be a letter followed by up to 254 letters, digits and hyphens, and its "
          + "description can have 1024 bytes.")
    }
    try await submit { catalog in
      guard (try? catalog.securityGroup(name, in: region)) == nil else {
        throw LifecycleError(.alreadyExists, nil, "Security group \(name) already exists. Choose another name.")
      }
      guard catalog.storedSecurityGroups?.count ?? 0 < 1000 else {
        throw LifecycleError(.quotaExceeded, nil, "A service can have 1000 security groups. Delete one first.")
      }
      catalog.put(SecurityGroupRecord(region: region, name: name, description: description))
    }
  }

  /// Adds a network to a group or removes it; the clusters apply the change to new connections within seconds.
  public func setNetwork(_ network: String, isAllowed: Bool, inSecurityGroup name: String, in region: String)
    async throws(LifecycleError)
  {
    guard let range = NetworkRange(network)?.description else {
      throw LifecycleError(
        .invalidValue, nil, "'\(network.prefix(64))' is not a network. Use a form such as 10.0.1.0/24.")
    }
    try await submit { catalog in
      var group = try catalog.securityGroup(name, in: region)
      try group.checkIsNotOfEC2()
      guard isAllowed || group.networks.contains(range) else {
        throw LifecycleError(
          .invalidValue, nil, "Security group \(group.name) has no entry \(range), so nothing was removed.")
      }
      group.networks = group.networks.filter { $0 != range } + (isAllowed ? [range] : [])
      guard group.networks.count <= SecurityGroupRecord.networksMax else {
        throw LifecycleError(
          .quotaExceeded, nil,
          "A security group can have \(SecurityGroupRecord.networksMax) networks. Use a second group.")
      }
      catalog.put(group)
    }
  }

  /// Deletes a security group that no cluster uses.
  public func deleteSecurityGroup(_ name: String, in region: String) async throws(LifecycleError) {
    try await submit { catalog in
      let group = try catalog.securityGroup(name, in: region)
      try group.checkIsNotOfEC2()
      guard group.name != SecurityGroupRecord.defaultName, catalog.clusters(using: group).isEmpty else {
        throw LifecycleError(
          .invalidState, nil, "Security group \(group.name) is the default group or is in use, so it cannot be deleted."
        )
      }
      catalog.storedSecurityGroups?.removeAll { $0 == group }
    }
  }
}

extension Catalog {
  /// Returns the security groups of a Region, including the default group.
  public func securityGroups(in region: String) -> [SecurityGroupRecord] {
    let (stored, name) = ((storedSecurityGroups ?? []).filter { $0.region == region }, SecurityGroupRecord.defaultName)
    return stored.contains { $0.name == name }
      ? stored : stored + [.init(region: region, name: name, description: name)]
  }
  /// Returns the security group with a name.
  public func securityGroup(_ name: String, in region: String) throws(LifecycleError) -> SecurityGroupRecord {
    guard let group = securityGroups(in: region).first(where: { $0.name == name.lowercased() }) else {
      throw LifecycleError(.notFound, nil, "Security group \(name.prefix(255)) was not found in \(region).")
    }
    return group
  }
  /// Returns the clusters that admit the networks of a group.
  public func clusters(using group: SecurityGroupRecord) -> [ClusterRecord] {
    clusters.filter { $0.region == group.region && $0.effectiveSecurityGroups.contains(group.name) }
  }
  /// Returns the allow-list of a cluster, or nil if the cluster needs none because it listens only on loopback
  /// addresses.
  package func allowedNetworks(of cluster: ClusterRecord) -> [String]? {
    guard !cluster.isOnLoopback else { return nil }
    let groups = securityGroups(in: cluster.region).filter { cluster.effectiveSecurityGroups.contains($0.name) }
    let rules = groups.flatMap { $0.rules ?? [] }.filter { $0.ports.contains(Int(cluster.port)) }
    return Set(groups.flatMap(\.networks) + rules.map(\.network)).sorted()
  }
  /// Creates or replaces a security group of the EC2 API, or removes it if `rules` is nil.
  package mutating func setRules(_ rules: [SecurityGroupRecord.Rule]?, ofSecurityGroup name: String, in region: String)
  {
    storedSecurityGroups?.removeAll { ($0.region, $0.name) == (region, name) }
    if rules != nil { put(SecurityGroupRecord(region: region, name: name, description: name, rules: rules)) }
  }
  fileprivate mutating func put(_ group: SecurityGroupRecord) {
    storedSecurityGroups =
      (storedSecurityGroups ?? []).filter { ($0.region, $0.name) != (group.region, group.name) } + [group]
  }
}

extension SecurityGroupRecord {
  fileprivate func checkIsNotOfEC2() throws(LifecycleError) {
    guard rules != nil else { return }
    throw LifecycleError(.invalidState, nil, "Security group \(name) belongs to EC2. Change it through that API.")
  }
}

extension ClusterRecord {
  /// Whether only programs on this machine can reach the cluster.
  package var isOnLoopback: Bool { network.hasPrefix("127.") }
  fileprivate var effectiveSecurityGroups: [String] { securityGroups ?? [SecurityGroupRecord.defaultName] }
}
