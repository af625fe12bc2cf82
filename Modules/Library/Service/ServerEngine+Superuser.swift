import BorealisClusterDirectory
import BorealisPostgreSQL
import BorealisSystem

extension ServerEngine {
  /// Lets a promoted or copied standby cluster take the name that the source has last given its first superuser.
  func saveSuperuser(with writer: ClusterFileWriter) {
    // A service gives that role a name of its own.
    guard network == nil, let engine = engine as? PostgreSQLEngine else { return }
    engine.saveSuperuser.current = { name in try blocking { try await writer.change { $0.superuser = name } } }
  }
}
