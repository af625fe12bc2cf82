import BorealisCore
import BorealisSystem

extension PostgreSQLServer {
  /// Bytes of a block, as PostgreSQL is built by everybody who distributes it.
  private static let blockSize = 8192

  /// Makes a database at `path`, which must not be there; durable when it returns, and whole or not there.
  ///
  /// Without data checksums: the volume has a CRC32C of every page on every node and of every message already, and with
  /// checksums a hint bit that is set has to be logged with its page. Encoding UTF8 and locale C.UTF-8 are the same on
  /// every machine, whatever is installed there: an index sorted by one C library and read by another would be damaged.
  /// From version 17 on PostgreSQL has that locale itself.
  ///
  /// - Parameters:
  ///   - path: the directory, in one that is there.
  ///   - superuser: the superuser's name.
  ///   - password: the superuser's password; stored as a SCRAM verifier.
  ///   - workDirectory: a directory for the password while it is handed over.
  ///   - serviceUser: who shall own it where this process is root's.
  ///   - group: the group with which `initdb` runs, or nil for that of the user.
  ///   - places: where servers are looked for; the newest is taken.
  /// - Throws: `.notInstalled`, `.file`, `.program` with the last lines of `initdb`, `.timedOut`.
  package static func initialize(
    at path: String, superuser: String = "postgres", password: String, workDirectory: String,
    serviceUser: String = "postgres", group: gid_t? = nil, places: [String] = PostgreSQLInstallation.places
  ) throws(PostgreSQLError) {
    let owner = try ServiceUser.needed(serviceUser).map {
      ServiceUser(name: $0.name, user: $0.user, group: group ?? $0.group)
    }
    let installation = try PostgreSQLInstallation.find(in: places)
    // What an earlier try left, which may be anything, is under another name.
    let new = path + ".new"
    let user = owner.map { "\($0.user):\($0.group)" } ?? "\(geteuid())"
    try shell(
      """
      if [ -e "$1/PG_VERSION" ]; then echo "a database already exists in $1"; exit 1; fi
      rm -rf "$0" && (umask 066 && mkdir -p "${0%/*}") && mkdir -m 700 "$0" && chown "$2" "$0"
      """, new, path, user)
    try SystemFiles.makeDirectory(workDirectory, mode: 0o711)
    let secret = workDirectory + "/initial-password"
    try SystemFiles.checkWay(to: secret, for: owner)
    try SystemFiles.write(password + "\n", to: secret, mode: 0o600, owner: owner)
    defer { SystemFiles.removeAll(secret) }
    var arguments = [
      "-D", new, "-U", superuser, "--auth=scram-sha-256", "--pwfile=\(secret)", "-E", "UTF8", "--locale=C.UTF-8",
    ]
    if installation.version >= 17 { arguments += ["--locale-provider=builtin"] }
    // It switches them on unless it is told not to.
    if installation.version >= 18 { arguments += ["--no-data-checksums"] }
    _ = try ChildProcess.run(
      Program(path: installation.program("initdb"), arguments: arguments, user: owner, directory: workDirectory),
      milliseconds: 300_000)
    // The mount keeps blocks of that size whole, which is why pages need no images in the log.
    let blockBytes = try ControlData(of: new, by: installation, owner)["Database block size"] ?? ""
    guard blockBytes == "\(blockSize)" else {
      throw PostgreSQLError(
        .unusableData, installation.directory,
        "this server was built with a block size of \(blockBytes) bytes, but a cluster requires "
          + "\(blockSize); install a build with that block size"
      )
    }
    try shell(#"rm -rf "$1" && mv "$0" "$1" && sync "$2""#, new, path, SystemFiles.parent(of: path))
  }
  /// Runs commands of the shell, with arguments from `$0` on.
  ///
  /// This process may be the one that serves the mount on which they work: if it did that itself and was killed, it
  /// would wait for ever.
  @discardableResult
  static func shell(_ commands: String, _ arguments: String...) throws(PostgreSQLError) -> [String] {
    var program = Program(path: "/bin/sh", arguments: ["-c", commands] + arguments)
    program.environment = ["PATH=/usr/bin:/bin"]
    return try ChildProcess.run(program, milliseconds: 60_000)
  }
}
