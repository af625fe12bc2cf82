import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// The DNS names of the endpoints in one Region.
///
/// They follow a `NameTemplate`, or else the pattern of Amazon RDS's names, which AWS's database drivers recognize. A
/// name is derived from an identifier and not from a resource ID, so it leads to whichever resource has that identifier
/// now.
struct EndpointNames {
  private let domain: String
  private let region: String
  private let template: NameTemplate?

  /// Returns nil if DNS names were never enabled, or if the Region's name is not a valid DNS label.
  init?(in region: String, of catalog: Catalog) {
    guard let label = catalog.nameLabel, NameTemplate.isLabel(region) else { return nil }
    domain = "\(label).\(region)\(ManagedNetwork.nameSuffix)"
    self.region = region
    template = catalog.nameTemplate.flatMap(NameTemplate.init)
  }

  /// Returns the addresses and the names of the endpoints of a cluster.
  func all(of cluster: ClusterRecord) -> [(address: String, name: String)] {
    var own = [(1, name(cluster.identifier, "cluster-", nil)), (2, name(cluster.identifier, "cluster-ro-", "ro"))]
    own += cluster.endpoints.map { ($0.host, name($0.identifier, "cluster-custom-", "custom")) }
    own += cluster.instanceIdentifiers.map { ($0.host, name($0.identifier, "", "instance")) }
    return own.map { (cluster.address(ofHost: $0), $1) }
  }
  func all(of proxy: ProxyRecord) -> [(address: String, name: String)] {
    let reader = proxy.readerEndpoint.map { (proxy.readerAddress, name($0.name, "endpoint.proxy-", "proxy-ro")) }
    return [(proxy.address, name(proxy.name, "proxy-", "proxy"))] + [reader].compactMap(\.self)
  }
  private func name(_ identifier: String, _ kindInRDS: String, _ kind: String?) -> String {
    guard let template else { return "\(identifier.lowercased()).\(kindInRDS)\(domain)" }
    // The parts are joined with two hyphens, which no identifier contains, so different endpoints get different names.
    let parts = region == NameTemplate.defaultRegion ? [identifier, kind] : [identifier, kind ?? "rw", region]
    return template.name(parts.compactMap(\.self).joined(separator: "--").lowercased())
  }
}

/// A pattern for the DNS names of endpoints, such as `rds-*.shop.svc`.
///
/// The names differ only in their first label. This suits name servers that dictate all other labels, as Kubernetes
/// does for its Services.
struct NameTemplate {
  static let defaultRegion = "eu-west-1"
  private let prefix: String
  private let domain: String

  /// Parses a pattern of at most 190 bytes, or returns nil if it is invalid.
  ///
  /// The first label must be at most 40 characters followed by a star, and one or more valid DNS labels must follow.
  init?(_ text: String) {
    let labels = text.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
    guard labels.count > 1, text.utf8.count <= 190, labels[0].hasSuffix("*"), labels[0].count <= 41,
      Self.isLabel(labels[0].dropLast() + "x"), labels.dropFirst().allSatisfy(Self.isLabel)
    else { return nil }
    prefix = String(labels[0].dropLast())
    domain = labels.dropFirst().joined(separator: ".")
  }
  static func isLabel(_ text: String) -> Bool {
    (1...63).contains(text.utf8.count) && !text.hasPrefix("-") && !text.hasSuffix("-")
      && text.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-".utf8.contains)
  }

  /// Returns the name with `text` in place of the star.
  ///
  /// A label above the limit of 63 bytes is truncated, and ends with the FNV-1a hash of the whole label, so that it
  /// stays unique.
  func name(_ text: String) -> String {
    let label = prefix + text
    guard label.utf8.count > 63 else { return "\(label).\(domain)" }
    let hash = FNV.hash64(label)
    return "\(label.prefix(45))--\(hexadecimal(hash, digits: 16)).\(domain)"
  }
}

extension ClusterRecord {
  /// The identifier and the last address byte of each instance, including those that auto scaling may add.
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
