import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMySQL

/// What the files of a database in a backup say about it, which is read without starting a server.
package struct StoredDatabase: Sendable {
  private static let parameterFile: String = "/pgdata/postgresql.auto.conf"

  /// The major version of PostgreSQL, or the release series of MySQL or MariaDB.
  let version: String
  /// The parameters from `ALTER SYSTEM`; the other engines ignore those of `SET PERSIST`.
  private(set) var parameters: [String: String] = [:]

  /// Reads the files; blocks.
  init(of engine: String, in source: BackupSource, at point: ArchivedPoint) throws {
    let files: VolumeFileSystem = try source.files(at: point)
    var found: String?
    if engine == "postgresql" {
      found = try Self.text(of: "/pgdata/PG_VERSION", in: files).map { String($0.prefix(while: \.isNumber)) }
      parameters = try Self.parameters(in: Self.text(of: Self.parameterFile, in: files) ?? "")
    } else {
      #if MySQL
        found = try MySQLEngine.series(of: engine == "mysql" ? .mysql : .mariadb, in: files)
      #endif
    }
    guard let found else { throw ControlError("the source had no database at \(point.described); choose a later time") }
    version = found
  }

  private static func text(of path: String, in files: VolumeFileSystem) throws(FileSystemError) -> String? {
    do throws(FileSystemError) {
      return String(decoding: try files.read(files.file(at: path), at: 0, count: 1 << 20), as: UTF8.self)
    } catch {
      guard error.code == .notFound else { throw error }
      return nil
    }
  }

  /// Parses the text that `ALTER SYSTEM` writes.
  package static func parameters(in text: String) throws(ControlError) -> [String: String] {
    var found: [String: String] = [:]
    for line in text.split(separator: "\n") where !line.hasPrefix("#") {
      guard let match = line.wholeMatch(of: /([^ =]+) = '(.*)'/) else {
        throw ControlError(
          "the source's postgresql.auto.conf has a line that ALTER SYSTEM has not written; run ALTER SYSTEM RESET ALL "
            + "there, and set the parameters again")
      }
      found[match.1.lowercased()] = String(match.2).replacing("''", with: "'").replacing("\\\\", with: "\\")
    }
    return found
  }

  /// Empties the file of `ALTER SYSTEM` in a new volume, before a server could act on it; blocks.
  static func removeParameters(from volume: Volume) throws {
    let files: VolumeFileSystem = try .mount(volume)
    let file: OpenFile = try files.file(at: parameterFile)
    try files.truncate(file, to: 0)
    try files.close(file)
    try files.syncAll()
    try files.unmount()
  }
}
