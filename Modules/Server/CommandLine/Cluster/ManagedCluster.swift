import BorealisClusterDirectory
import BorealisControl
import BorealisSystem

extension ControlClient {
  /// Connects in order to change a cluster, which is refused if `borealis serve` would undo the change.
  convenience init(changing directory: String, insteadUse operation: String) throws(ControlError) {
    try Self.checkIsNotManaged(directory, insteadUse: operation)
    try self.init(directory: directory)
  }
  /// Returns whether a directory is that of a cluster within the directory of a service.
  static func isManaged(_ directory: String) -> Bool {
    // `catalog.json` marks the directory of an API service. If the service spans several machines, `disk.json` marks
    // its directory on each machine.
    ManagedNetwork.exists(in: directory)
      && ["catalog.json", "disk.json"].contains { Files.exists("\(directory)/../../\($0)") }
  }
  /// Throws if `borealis serve` manages the cluster in a directory, and names the `aws rds` command to use.
  static func checkIsNotManaged(_ directory: String, insteadUse operation: String) throws(ControlError) {
    guard isManaged(directory) else { return }
    throw ControlError(
      "`borealis serve` manages the cluster in \(directory) and would undo this change; use `aws rds \(operation)`")
  }
}
