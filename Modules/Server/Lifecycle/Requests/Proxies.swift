import Borealis
import BorealisPostgreSQL
import BorealisSystem

/// A connection proxy, which has addresses of its own, and runs in the process of the cluster that is its target.
package struct ProxyRecord: Codable, Equatable, Sendable {
  /// A second endpoint, which leads to the readers.
  package struct ReaderEndpoint: Codable, Equatable, Sendable {
    package let name: String
    package let created: UInt64
    package var annotations: Annotations

    package init(name: String, annotations: Annotations) {
      (self.name, created, self.annotations) = (name, SystemClock.wallClock, annotations)
    }
  }
  /// The port of all proxies, as in RDS.
  package static let port: UInt16 = 5432
  /// The tag that lists, separated by spaces, the database roles whose clients keep one server connection per session.
  package static let sessionRolesTag = "borealis:session-roles"

  package let id: String
  package let region: String
  package var name: String
  package let created: UInt64
  /// The first three bytes of its addresses.
  let network: String
  /// The settings from API requests, to which `effectiveSettings` adds the addresses and the session roles.
  package var settings: ProxySettings
  /// The target group's `MaxIdleConnectionsPercent`, or nil for the default.
  package var idlePercent: Int?
  package var annotations: Annotations
  package var readerEndpoint: ReaderEndpoint?
  /// The resource ID of the target cluster, which may have been deleted.
  package var cluster: String?

  package var address: String { network + ".1" }
  package var readerAddress: String { network + ".2" }
  /// The settings with which a host runs the proxy in a service on several machines.
  ///
  /// In such a service, the gateways listen on the proxy's addresses and relay its clients to the host, which can
  /// therefore use any free ports.
  var hostSettings: ProxySettings {
    var all = effectiveSettings
    all.host = nil
    all.readerHost = nil
    all.port = 0
    all.readerPort = readerEndpoint.map { _ in 0 }
    return all
  }
  /// The settings with which the target runs the proxy.
  package var effectiveSettings: ProxySettings {
    var all = settings
    (all.host, all.port) = (address, Self.port)
    if readerEndpoint != nil { (all.readerHost, all.readerPort) = (readerAddress, Self.port) }
    all.sessionRoles = annotations.tags[Self.sessionRolesTag]?.split(separator: " ").map(String.init) ?? []
    return all
  }
}

extension Catalog {
  /// The proxies of all Regions, in the order of their creation.
  package var proxies: [ProxyRecord] {
    get { storedProxies ?? [] }
    set { storedProxies = newValue.isEmpty ? nil : newValue }
  }
  /// Changes a proxy, and throws if the changed proxy is invalid or its target cluster could not run it.
  @discardableResult
  package mutating func update(proxy id: String, _ change: (inout ProxyRecord) throws -> Void) throws -> ProxyRecord {
    guard let index = proxies.firstIndex(where: { $0.id == id }) else {
      throw LifecycleError(.notFound, nil, "The proxy has been deleted.")
    }
    var proxy = proxies[index]
    try change(&proxy)
    do { try proxy.effectiveSettings.validate() } catch {
      throw LifecycleError(.invalidValue, nil, "The settings of the proxy are invalid: \(error).")
    }
    if let target = proxy.cluster.flatMap(cluster(id:)) { try check(target, isTargetFor: proxy) }
    proxies[index] = proxy
    return proxy
  }
  private func check(_ cluster: ClusterRecord, isTargetFor proxy: ProxyRecord) throws(LifecycleError) {
    do {
      try Feature.proxy.check(engine: cluster.engine, storedMachines == nil ? .machine : .service, from: .api)
    } catch {
      throw LifecycleError(.invalidValue, .cluster, "The cluster cannot be the target of a proxy: \(error).")
    }
    if let other = proxies.first(where: { $0.cluster == cluster.id && $0.id != proxy.id }) {
      throw cluster.stateError("is the target of the proxy \(other.name), and can have only one. Deregister it first.")
    }
    guard !proxy.settings.requiresIAM || cluster.acceptsIAMTokens == true else {
      throw cluster.stateError(
        "does not take IAM tokens, which the proxy requires. Enable IAM database authentication.")
    }
  }
}

extension LifecycleService {
  /// Adds a proxy without a target to a catalog; blocks.
  package func addProxy(
    _ name: String, in region: String, settings: ProxySettings, annotations: Annotations, to catalog: inout Catalog
  ) throws -> ProxyRecord {
    let proxy = ProxyRecord(
      id: "prx-" + hexadecimal(.random(in: 0...UInt64.max), digits: 16), region: region, name: name,
      created: SystemClock.wallClock, network: try allocateNetwork(port: ProxyRecord.port, in: catalog),
      settings: settings, annotations: annotations)
    catalog.proxies.append(proxy)
    return try catalog.update(proxy: proxy.id) { _ in }
  }
}
