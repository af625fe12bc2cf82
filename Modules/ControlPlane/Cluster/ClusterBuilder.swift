public import BorealisCapacityScaler
public import BorealisClusterModel
public import BorealisComputeEngine
public import BorealisEndpointResolver

/// A part of a cluster that can be listed in the builder of `ClusterConfiguration`.
///
/// Parts are applied in order. Instances, endpoints and Regions accumulate; any other part replaces an earlier one of
/// its kind, which `ClusterConfiguration.warnings` reports.
public protocol ClusterPart: Sendable {
  /// Applies the part to a configuration.
  func add(to configuration: inout ClusterConfiguration)
}

/// The result builder that collects the parts of a cluster, with support for `if`, `switch` and `for`.
@resultBuilder
public enum ClusterBuilder {
  /// One part.
  public static func buildExpression(_ part: any ClusterPart) -> [any ClusterPart] { [part] }
  /// Parts one after the other.
  public static func buildBlock(_ parts: [any ClusterPart]...) -> [any ClusterPart] { parts.flatMap(\.self) }
  /// Parts of an `if` without `else`.
  public static func buildOptional(_ parts: [any ClusterPart]?) -> [any ClusterPart] { parts ?? [] }
  /// Parts of an `if`.
  public static func buildEither(first: [any ClusterPart]) -> [any ClusterPart] { first }
  /// Parts of an `else`.
  public static func buildEither(second: [any ClusterPart]) -> [any ClusterPart] { second }
  /// Parts of a `for`.
  public static func buildArray(_ parts: [[any ClusterPart]]) -> [any ClusterPart] { parts.flatMap(\.self) }
}

extension Storage: ClusterPart {
  /// Sets the cluster volume.
  public func add(to configuration: inout ClusterConfiguration) {
    let former = configuration.storage.place.name
    configuration.noteListed(
      self, result: former == place.name ? nil : "the volume is in \(place.name) and not in \(former)")
    configuration.storage = self
  }
}
extension CustomEndpoint: ClusterPart {
  /// Adds the endpoint to the cluster.
  public func add(to configuration: inout ClusterConfiguration) { configuration.customEndpoints.append(self) }
}
extension LoadHistory: ClusterPart {
  /// Sets the previously recorded load from which predictive scalers forecast.
  public func add(to configuration: inout ClusterConfiguration) { configuration.set(\.loadHistory, to: self, by: self) }
}
extension HealthChecks: ClusterPart {
  /// Sets the health checks of the instances.
  public func add(to configuration: inout ClusterConfiguration) {
    configuration.set(\.healthChecks, to: self, by: self)
  }
}

/// The names of the Availability Zones; the default is `a`, `b` and `c`.
public struct Zones: ClusterPart {
  private let names: [String]
  /// Lists at least as many zones as the replication policy needs, and at most 26.
  public init(_ names: String...) { self.names = names }
  /// Sets the zones of the cluster.
  public func add(to configuration: inout ClusterConfiguration) { configuration.set(\.zones, to: names, by: self) }
}

/// The SQL engine of all instances; the default is SQLite.
public struct Engine: ClusterPart {
  private let engine: any ComputeEngine
  /// Chooses the engine.
  public init(_ engine: any ComputeEngine) { self.engine = engine }
  /// Sets the engine of the cluster.
  public func add(to configuration: inout ClusterConfiguration) { configuration.set(\.engine, to: engine, by: self) }
}

/// The `EndpointResolver` that distributes connections over instances; the default is round robin.
public struct Balancing: ClusterPart {
  private let resolver: any EndpointResolver
  /// Chooses the resolver.
  public init(_ resolver: any EndpointResolver) { self.resolver = resolver }
  /// Sets the resolver of all endpoints.
  public func add(to configuration: inout ClusterConfiguration) {
    configuration.set(\.balancing, to: resolver, by: self)
  }
}

/// The replica lag above which the reader endpoint avoids a reader if another reader is within this limit.
///
/// The default is 10 s.
public struct MaxReaderLag: ClusterPart {
  private let lag: Duration
  /// Chooses the limit, which must be above zero.
  public init(_ lag: Duration) { self.lag = lag }
  /// Sets the limit for all readers.
  public func add(to configuration: inout ClusterConfiguration) { configuration.set(\.maxReaderLag, to: lag, by: self) }
}

/// The instance that is the writer when the cluster starts.
///
/// A configuration has at most one. If it lists none, a writer of the class `local.small` is added.
public struct Writer: ClusterPart {
  private let instance: InstanceConfiguration
  /// Describes the writer.
  ///
  /// - Parameters:
  ///   - capacity: The scaler that decides the capacity of the instance.
  ///   - tier: The promotion tier, from 0 (promoted first) to 15 (promoted last).
  ///   - identifier: A unique name, or nil for the cluster's name followed by a number.
  ///   - zone: One of the cluster's zones, or nil to assign the zones in turn.
  public init(
    _ capacity: any CapacityScaler = .provisioned(.localSmall), tier: PromotionTier = .standard,
    identifier: InstanceIdentifier? = nil, zone: String? = nil
  ) {
    instance = InstanceConfiguration(.writer, capacity, tier: tier, identifier: identifier, zone: zone)
  }
  /// Adds the writer to the cluster.
  public func add(to configuration: inout ClusterConfiguration) { configuration.instances.append(instance) }
}

/// A read replica, of which a cluster has at most 15.
public struct Reader: ClusterPart {
  let instance: InstanceConfiguration
  /// Describes a reader, with the same arguments as `Writer`.
  public init(
    _ capacity: any CapacityScaler = .provisioned(.localSmall), tier: PromotionTier = .standard,
    identifier: InstanceIdentifier? = nil, zone: String? = nil
  ) {
    instance = InstanceConfiguration(.reader, capacity, tier: tier, identifier: identifier, zone: zone)
  }
  /// Adds the reader to the cluster.
  public func add(to configuration: inout ClusterConfiguration) { configuration.instances.append(instance) }
}

/// Several identical read replicas: a fixed number, or as many as the load needs.
public struct Readers: ClusterPart {
  private var count = 0
  private var reader = Reader()
  private var scaling: ReaderScaling?
  /// Describes `count` readers, 0 to 15, each with its own copy of the scaler.
  public init(
    _ count: Int, _ capacity: any CapacityScaler = .provisioned(.localSmall), tier: PromotionTier = .standard
  ) {
    self.count = count
    reader = Reader(capacity, tier: tier)
  }
  /// Describes readers that are added and removed to keep their CPU utilization near a target.
  ///
  /// `ReaderScaling` accepts other scalers and has more settings.
  ///
  /// - Parameters:
  ///   - range: The minimum and maximum number of readers in the cluster, within 0...15.
  ///   - targetCPU: The mean CPU utilization to maintain, above 0 and up to 1.
  ///   - capacity: The scaler of the added readers, or nil to use the writer's.
  ///   - schedule: Ranges that replace `range` at certain times.
  public init(
    scaling range: ClosedRange<Int>, targetCPU: Double, _ capacity: (any CapacityScaler)? = nil,
    schedule: Schedule<Int> = [:]
  ) {
    scaling = ReaderScaling(
      TargetTrackingScaler(range, target: .cpu(targetCPU), schedule: schedule), capacity: capacity)
  }
  /// Describes readers that are added and removed to keep their mean number of connections near a target.
  ///
  /// `targetConnections` must be at least 1.
  public init(
    scaling range: ClosedRange<Int>, targetConnections: Int, _ capacity: (any CapacityScaler)? = nil,
    schedule: Schedule<Int> = [:]
  ) {
    scaling = ReaderScaling(
      TargetTrackingScaler(range, target: .connections(targetConnections), schedule: schedule), capacity: capacity)
  }
  /// Adds the readers to the cluster.
  public func add(to configuration: inout ClusterConfiguration) {
    if count < 0 { configuration.recordedWarnings.append("`Readers(\(count))` adds no reader; specify 0 to 15") }
    scaling?.add(to: &configuration)
    for _ in 0..<max(0, count) { reader.add(to: &configuration) }
  }
}
