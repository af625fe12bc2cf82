public import Borealis
import BorealisMachines
import BorealisSystem
import Synchronization

/// Gives your plugins the names by which command-line options and `cluster.json` select them.
///
/// Register them before `BorealisCommand.main()` or `Deployment.start`. A registration lasts as long as the process.
///
/// A `Directory` stores a policy, resolver or scaler of its configuration by name if it is the registered object, or a
/// value with equal properties. Choose a backend, or a value that contains a closure, with a `Setting` instead.
public enum PluginRegistry {
  /// Opens the backend of a storage node.
  ///
  /// `argument` is the text after the colon in `--set backend=NAME:ARGUMENT`. `directory` is the cluster directory,
  /// or on a storage machine the directory of the volume's nodes.
  public typealias OpenBackend =
    @Sendable (NodePlacement, _ argument: String, _ directory: String) throws -> any StorageBackend
  struct State: Sendable {
    var policies = BuiltInPolicies.all
    var resolvers: [String: any EndpointResolver] = [
      "round-robin": .roundRobin, "least-connections": .leastConnections, "zone-aware": .zoneAware,
    ]
    var sinks: [String: @Sendable (String) throws -> any BackupSink] = [:]
    var settings: [ClusterSetting] = []
  }
  static let state = Guarded(State())

  /// Registers a policy under its own name, for `--replication NAME`.
  public static func register(_ policy: any ReplicationPolicy) {
    state.withLock { $0.policies = $0.policies.filter { $0.name != policy.name } + [policy] }
  }
  /// Registers a resolver, for `--set balancing=NAME`.
  public static func register(_ resolver: any EndpointResolver, as name: String) {
    state.withLock { $0.resolvers[name] = resolver }
  }
  /// Registers a scaler, for `--class NAME`; the name is converted to lowercase.
  public static func register(_ scaler: any CapacityScaler, as name: String) {
    NamedScalers.capacity.withLock { $0[name.lowercased()] = scaler }
  }
  /// Registers a reader scaler, for `--reader-scaling NAME`.
  public static func register(_ scaler: any ReaderScaler, as name: String) {
    NamedScalers.readers.withLock { $0[name] = scaler }
  }
  /// Registers a storage backend, for `--set backend=NAME`; `StorageLocation.custom` describes its contract.
  public static func register(backend name: String, open: @escaping OpenBackend) {
    NamedBackend.registered.withLock { $0[name] = open }
  }
  /// Registers a backup sink, for `--backup-to SCHEME://…`; `open` receives the whole address, and may block.
  public static func register(sink scheme: String, open: @escaping @Sendable (String) throws -> any BackupSink) {
    state.withLock { $0.sinks[scheme] = open }
  }

  package static var policies: [any ReplicationPolicy] { state.withLock { $0.policies } }
  package static func policy(_ name: String) throws(ControlError) -> any ReplicationPolicy {
    try find(name, "replication policy", in: policies.map { ($0.name, $0) })
  }
  package static func name(of resolver: any EndpointResolver) -> String? {
    state.withLock { $0.resolvers }.filter { isSameValue($0.value, resolver) }.keys.min()
  }
  static var resolverNames: [String] { state.withLock { $0.resolvers.keys.sorted() } }
  package static func resolver(_ name: String) throws(ControlError) -> any EndpointResolver {
    try find(name, "endpoint resolver", in: state.withLock { $0.resolvers.sorted { $0.key < $1.key } })
  }
  static func location(ofBackend text: String, in directory: String) throws(ControlError) -> StorageLocation {
    do {
      let backend = try NamedBackend(text, in: directory)
      return .custom(metadataIn: directory) { try backend.open($0) }
    } catch { throw ControlError("\(error)") }
  }
  /// Opens `address` with the sink that is registered for its scheme, or returns nil if there is none; may block.
  static func destination(_ address: String) throws(ControlError) -> BackupDestination? {
    let open = state.withLock { $0.sinks[String(address.prefix { $0 != ":" })] }
    guard address.contains("://"), let open else { return nil }
    do { return BackupDestination(address, sink: try open(address)) } catch {
      throw ControlError("cannot open the backup destination: \(error)")
    }
  }
  private static func find<Value>(_ name: String, _ kind: String, in all: [(key: String, value: Value)])
    throws(ControlError) -> Value
  {
    if let found = all.first(where: { $0.key == name }) { return found.value }
    let advice = "valid values are \(all.map(\.key).joined(separator: ", "))"
    throw ControlError("unknown \(kind) '\(name)'; \(all.isEmpty ? "use the program that registers it" : advice)")
  }
}
