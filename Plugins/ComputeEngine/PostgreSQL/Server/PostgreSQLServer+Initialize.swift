import BorealisCore
import BorealisSystem

extension PostgreSQLServer {
  /// The block size in bytes that all distributions of PostgreSQL use.
  private static let blockSize = 8192

  /// Creates a data directory at `path` atomically, and makes it durable before returning.
  ///
  /// Data checksums are off. The volume already protects every page and message with a CRC32C, and checksums would
  /// require a page image in the WAL for hint bit changes.
  ///
  /// The encoding is UTF8 and the default locale is C.UTF-8, which sorts the same on every machine. From version 17 on,
  /// PostgreSQL's built-in implementation of C.UTF-8 is used instead of the C library's.
  ///
  /// - Parameters:
  ///   - path: The data directory, which must not exist yet, in an existing parent directory.
  ///   - superuser: The superuser's name.
  ///   - password: The superuser's password, which is stored as a SCRAM verifier.
  ///   - workDirectory: The directory for the temporary password file of `initdb`.
  ///   - serviceUser: The owner of the files if this process runs as root.
  ///   - group: The group with which `initdb` runs, or nil for that of the user.
  ///   - places: The directories that are searched for installations, of which the newest is used.
  ///   - locale: The locale, whose version the caller must record unless it is C.UTF-8 (see `Collation`).
  /// - Throws: `.notInstalled`, `.file`, `.timedOut`, or `.program` with the last lines of `initdb`.
  package static func initialize(
    at path: String, superuser: String = "postgres", password: String, workDirectory: String,
    serviceUser: String = "postgres", group: gid_t? = nil, places: [String] = PostgreSQLInstallation.places,
    locale: String = "C.UTF-8"
  ) throws(ServerError) {
    let owner = try ServiceUser.needed(serviceUser).map {
      ServiceUser(name: $0.name, user: $0.user, group: group ?? $0.group)
    }
    let installation = try PostgreSQLInstallation.find(in: places)
    // The directory is built under a temporary name, so that an interrupted attempt leaves nothing at `path`.
    let new = path + ".new"
    let user = owner.map { "\($0.user):\($0.group)" } ?? "\(geteuid())"
    try shell(
      """
      if [ -e "$1/PG_VERSION" ]; then echo "a database already exists in $1"; exit 1; fi
      rm -rf "$0" && (umask 066 && mkdir -p "${0%/*}") && mkdir -m 700 "$0" && chown "$2" "$0"
      """, new, path, user)
    try SystemFiles.makeDirectory(workDirectory, mode: 0o711)
    let secret = workDirectory + "/initial-password"
    try SystemFiles.checkTraversal(to: secret, for: owner)
    try SystemFiles.write(password + "\n", to: secret, mode: 0o600, owner: owner)
    defer { SystemFiles.removeAll(secret) }
    var arguments = [
      "-D", new, "-U", superuser, "--auth=scram-sha-256", "--pwfile=\(secret)", "-E", "UTF8", "--locale=\(locale)",
    ]
    if installation.version >= 17, locale == Collation.binary { arguments += ["--locale-provider=builtin"] }
    // Version 18 enables data checksums by default.
    if installation.version >= 18 { arguments += ["--no-data-checksums"] }
    _ = try ChildProcess.run(
      Program(path: installation.program("initdb"), arguments: arguments, user: owner, directory: workDirectory),
      milliseconds: 300_000)
    // The server must use `blockSize`, because `full_page_writes` is off, which relies on the mount writing blocks of
    // that size atomically.
    let blockBytes = try ControlData(of: new, by: installation, owner)["Database block size"] ?? ""
    guard blockBytes == "\(blockSize)" else {
      throw ServerError(
        .unusableData, installation.directory,
        "this server was built with a block size of \(blockBytes) bytes, but a cluster requires "
          + "\(blockSize); install a build with that block size"
      )
    }
    try shell(#"rm -rf "$1" && mv "$0" "$1" && sync "$2""#, new, path, SystemFiles.parent(of: path))
  }
  /// Runs shell commands, with the arguments starting at `$0`.
  ///
  /// A child process is used because this process may serve the mount that the commands access. If this process were
  /// killed during an access to its own mount, it could never exit, because the kernel would keep waiting for a reply
  /// from the threads that were killed.
  @discardableResult
  static func shell(_ commands: String, _ arguments: String...) throws(ServerError) -> [String] {
    var program = Program(path: "/bin/sh", arguments: ["-c", commands] + arguments)
    program.environment = ["PATH=/usr/bin:/bin"]
    return try ChildProcess.run(program, milliseconds: 60_000)
  }
}
