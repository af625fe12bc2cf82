import BorealisClusterDirectory

/// The DNS names of the endpoints of one Region, which have the form that AWS's drivers recognize.
///
/// A name depends only on an identifier, so it leads to whichever resource has that identifier now.
struct EndpointNames {
  private let domain: String

  /// Returns nil if the service has never had names, or if the Region's name cannot be part of a DNS name.
  init?(in region: String, of catalog: Catalog) {
    guard let label = catalog.nameLabel, region.wholeMatch(of: /[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?/) != nil else {
      return nil
    }
    domain = "\(label).\(region)\(ManagedNetwork.nameSuffix)"
  }

  /// Returns the addresses and the names of the endpoints of a cluster.
  func all(of cluster: ClusterRecord) -> [(address: String, name: String)] {
    let own =
      [(1, "\(cluster.identifier).cluster-"), (2, "\(cluster.identifier).cluster-ro-")]
      + cluster.endpoints.map { ($0.host, "\($0.identifier).cluster-custom-") }
      + cluster.instanceIdentifiers.map { ($0.host, $0.identifier + ".") }
    return own.map { (cluster.address(ofHost: $0), $1 + domain) }
  }
  func all(of proxy: ProxyRecord) -> [(address: String, name: String)] {
    let reader = proxy.readerEndpoint.map { (proxy.readerAddress, "\($0.name.lowercased()).endpoint.proxy-\(domain)") }
    return [(proxy.address, "\(proxy.name.lowercased()).proxy-\(domain)")] + [reader].compactMap(\.self)
  }
}

extension ClusterRecord {
  /// The identifiers of the instances, including those that auto scaling may add, by the last byte of their address.
  var instanceIdentifiers: [(host: Int, identifier: String)] {
    let scaled = readerScaling == nil ? [] : Array(ManagedNetwork.scaledHosts)
    return instances.map { ($0.host, $0.identifier) } + scaled.map { ($0, scaledIdentifier(ofHost: $0)) }
  }
  func scaledIdentifier(ofHost host: Int) -> String {
    "application-autoscaling-\(id)-\(host - ManagedNetwork.scaledHosts.lowerBound + 1)"
  }
}

extension Catalog {
  /// The addresses and the names of all endpoints.
  var endpointNames: [(address: String, name: String)] {
    clusters.flatMap { EndpointNames(in: $0.region, of: self)?.all(of: $0) ?? [] }
      + proxies.flatMap { EndpointNames(in: $0.region, of: self)?.all(of: $0) ?? [] }
  }
}
