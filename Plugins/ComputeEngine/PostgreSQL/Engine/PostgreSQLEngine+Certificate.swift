import BorealisSystem

extension PostgreSQLEngine {
  /// Returns the files of the newest certificate among a cluster's servers on this machine, if there is one; blocks.
  package func newestCertificate(of cluster: String) -> (certificate: String, key: String)? {
    let folders = SystemFiles.names(in: "\(directory)/\(cluster)").map { "\(directory)/\(cluster)/\($0)/certificates" }
    let aged = folders.compactMap { folder in
      SystemFiles.age(of: folder + "/server.crt").map { (folder: folder, age: $0) }
    }
    return aged.min { $0.age < $1.age }.map { ($0.folder + "/server.crt", $0.folder + "/server.key") }
  }
}
