import BorealisClusterModel

extension PostgreSQLInstallation {
  /// Throws `.refusedParameter` if a user may not set a parameter to a value.
  package static func check(parameter name: String, _ value: String) throws(PostgreSQLError) {
    try ServerParameter.check(name, value)
  }

  /// The parameters that a cluster sets for its servers, with their values for an instance of the given size.
  package func presetParameters(for capacity: InstanceCapacity) -> [String: String] {
    let table = ServerParameter.table(ServerSettings(version: version, capacity: capacity))
    return Dictionary(table.map { ($0.name, $0.value) }) { $1 }
  }
}
