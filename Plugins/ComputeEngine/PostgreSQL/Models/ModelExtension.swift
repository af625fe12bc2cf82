import BorealisSystem

/// Installs the extension `aws_ml`, with which SQL calls machine learning models, in the instance's own directory.
///
/// The machine's PostgreSQL installation is not modified.
enum ModelExtension {
  private static func root(_ directory: String) -> String { directory + "/extensions" }

  /// Returns the parameter with which a server finds the extension's files, or nil if the server has no such parameter.
  static func parameter(of installation: PostgreSQLInstallation, in directory: String) -> ServerParameter? {
    let reason = "the extension aws_ml is among the files of the instance"
    if installation.version >= 18 {
      let path = "$system:\(root(directory))/usr/share/postgresql/\(installation.version)"
      return ServerParameter(name: "extension_control_path", value: path, reason: reason)
    }
    // Only the packages of Debian and Ubuntu have `extension_destdir`, so the server binary is searched for that name.
    guard Files.bytes(of: installation.program("postgres"), bytesMax: 256 << 20).contains(text: "extension_destdir")
    else { return nil }
    return ServerParameter(name: "extension_destdir", value: root(directory), reason: reason)
  }
  static func write(for installation: PostgreSQLInstallation, in directory: String) throws(ServerError) {
    var folder = directory
    for name in ["extensions", "usr", "share", "postgresql", "\(installation.version)", "extension"] {
      folder += "/" + name
      try SystemFiles.makeDirectory(folder, mode: 0o755, owner: nil)
    }
    try SystemFiles.write(PackageResources.aws_ml_control, to: folder + "/aws_ml.control", mode: 0o644)
    try SystemFiles.write(PackageResources.aws_ml__1_0_sql, to: folder + "/aws_ml--1.0.sql", mode: 0o644)
  }
}
