import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolumeHost

/// Upgrades the database on a volume to another major version with `pg_upgrade --link`; all calls block.
///
/// The new data directory is built beside the old one, `pgdata`. It shares the old data files through hard links, and
/// the upgrade does not change those files. One atomic rename then exchanges the two directories. Even if the process
/// is killed, `pgdata` therefore holds one whole version, and `cleanUp` removes the other.
struct MajorUpgrade {
  /// The new data directory before the exchange, and the old one after it.
  private static let otherFolder: FileName = "pgdata.upgrade"
  /// The name prefixes of the parameters that are omitted from the configuration of the servers that `pg_upgrade`
  /// starts.
  ///
  /// Their values are meant for a running cluster. A statement timeout, for example, could make the upgrade fail.
  private static let omitted = [
    "pg_partman_bgw.", "archive_", "max_slot_wal_keep_size", "idle_replication_slot_timeout", "shared_buffers",
    "default_transaction_",
    "statement_timeout", "synchronous_standby_names",
  ]

  let starter: ServerStarter
  let target: PostgreSQLInstallation
  let onProgress: @Sendable (String) -> Void

  /// Undoes an upgrade that was interrupted before the exchange, or completes one that was interrupted after it.
  static func cleanUp(_ files: VolumeFileSystem) throws(FileSystemError) {
    let leftovers = try files.all(of: .root).filter { $0.name.bytes.starts(with: otherFolder.bytes) }
    guard !leftovers.isEmpty else { return }
    // pg_upgrade renames the old control file before it links, so that the old server cannot be started by mistake. If
    // the exchange has not happened, the file must get its name back.
    let global = try files.attributes(at: "/\(ServedDatabase.folder)/global").inode
    if try !files.all(of: global).contains(where: { $0.name == "pg_control" }) {
      try files.rename("pg_control.old", in: global, to: "pg_control", in: global)
    }
    for entry in leftovers { try files.removeTree(entry, in: .root) }
  }

  func run(on volume: Volume) throws {
    let (engine, files) = (starter.engine, try VolumeFileSystem.mount(volume))
    // A failure to unmount loses nothing, because a successful upgrade ends with `syncAll` and a failed one is undone.
    defer { try? files.unmount() }
    try Self.cleanUp(files)
    let collation: CollationRecord? = try starter.checkCollation(files, isWriter: true, mayRebuild: false).record
    guard collation?.isSettled != false else {
      throw ServerError(
        .unusableData, "the database",
        "has invalid indexes, which pg_upgrade would lose; rebuild or drop those that `borealis check` lists")
    }
    let requirements: DataRequirements = try DataRequirements(files)
    let locale = collation == nil ? Collation.binary : Collation.linguistic
    // The upgrade runs in the writer's working directory, so that the writer's next start removes what is left there if
    // this process is killed.
    let path = engine.directories.claim(starter.cluster, starter.instance, engine.mounter)
    defer { engine.directories.release(path) }
    let account = try engine.directories.account(of: starter.cluster, engine.options, engine.mounter)
    try starter.withInitializerMount(files, in: path, account, nil) { mount in
      defer {
        ProcessTree.killOrphans(below: mount)
        ServerFiles.removeLeftovers(notedIn: path + "/server")
      }
      try build(on: mount, in: path, account, locale: locale, requirements)
    }
    // The volume keeps the order of changes, so the exchange is durable only together with all that precedes it.
    try files.rename(Self.otherFolder, in: .root, to: ServedDatabase.folder, in: .root, .exchange)
    try files.syncAll()
  }

  private func build(
    on mount: String, in directory: String, _ account: ServerAccount?, locale: String, _ requirements: DataRequirements
  ) throws {
    let (old, new) = ("\(mount)/\(ServedDatabase.folder)", "\(mount)/\(Self.otherFolder)")
    guard !mount.contains(where: "\"$`\\\n".contains) else {
      throw ServerError(.file, mount, "pg_upgrade passes this path to a shell; move the cluster to a plainer path")
    }
    let version = Int(try PostgreSQLServer.shell(#"cat "$0/PG_VERSION""#, old).first ?? "") ?? 0
    guard version < target.version else {
      throw ServerError(.unusableData, "the database", "already has version \(version)")
    }
    let source = try PostgreSQLInstallation.find(version: version, in: starter.engine.options.places)
    onProgress("creating the catalogs of PostgreSQL \(target.version)")
    try starter.initialize(
      at: new, password: ServerDirectories.randomPassword(), in: directory, account, places: [target.directory],
      locale: locale)
    let work = try prepareWork(in: directory, for: [source, target], requirements, owner: account?.initializer)
    var program = Program(
      path: target.program("pg_upgrade"),
      arguments: [
        "--link", "--jobs=\(min(8, SystemInfo.processors))", "--old-bindir=\(source.directory)",
        "--new-bindir=\(target.directory)", "--old-datadir=\(old)", "--new-datadir=\(new)", "--socketdir=\(work)",
        "--username=\(starter.engine.options.superuser)",
        // Without workers, no extension can run a job in these servers.
        "--old-options=-c config_file=\(work)/\(source.version).conf -c max_worker_processes=0",
        "--new-options=-c config_file=\(work)/\(target.version).conf -c max_worker_processes=0",
      ], user: account?.initializer, directory: work)
    program.environment = ["PGCTLTIMEOUT=3600"]
    try runToEnd(program, reportsBelow: [new, work])
    try PostgreSQLServer.shell(#"cat "$0/$2" >"$1/$2""#, old, new, "postgresql.auto.conf")
    // This fails if `ALTER SYSTEM` has set a parameter that the new version does not have.
    let check = ["-C", "port", "-D", new, "-c", "config_file=\(work)/\(target.version).conf"]
    _ = try ChildProcess.run(
      Program(path: target.program("postgres"), arguments: check, user: account?.initializer, directory: work),
      milliseconds: 60_000)
  }

  /// Creates a directory with a configuration file for each version; its path is short enough for Unix sockets.
  private func prepareWork(
    in directory: String, for installations: [PostgreSQLInstallation], _ requirements: DataRequirements,
    owner: ServiceUser?
  )
    throws(ServerError) -> String
  {
    let work = ServerFiles.temporaryPath()
    ServerFiles.removeLeftovers(notedIn: directory + "/server")
    try SystemFiles.makeOwnDirectory(directory + "/server")
    try ServerFiles.makeTemporaryDirectory(work, notedIn: directory + "/server")
    // `trust` is safe here, because pg_upgrade turns TCP off, and only its own user can enter this directory.
    try SystemFiles.write("local all all trust\n", to: work + "/pg_hba.conf", mode: 0o600, owner: owner)
    for installation in installations {
      let settings = ServerSettings(version: installation.version, capacity: InstanceClass.localLarge.capacity)
      let user = installation.supported(among: starter.engine.parameters.current, in: starter.engine.options.places)
      let parameters = try requirements.raise(ServerParameter.table(settings, user: user))
        .filter { parameter in !Self.omitted.contains { parameter.name.hasPrefix($0) } }
      let lines = (parameters.map { ($0.name, $0.value) } + [("hba_file", work + "/pg_hba.conf")])
        .map { "\($0) = \(ServerFiles.quoted($1))\n" }
      try SystemFiles.write(lines.joined(), to: "\(work)/\(installation.version).conf", mode: 0o600, owner: owner)
    }
    try SystemFiles.give(work, to: owner)
    return work
  }

  /// Runs `pg_upgrade`, and includes its report files in any error, because they are deleted afterwards.
  private func runToEnd(_ program: Program, reportsBelow folders: [String]) throws(ServerError) {
    let output = Guarded<[String]>([])
    let child = try ChildProcess(program) { [onProgress] line in
      output.withLock { $0 = $0.suffix(40) + [line] }
      if line.hasSuffix(" ok") { onProgress("pg_upgrade: " + line.split(separator: "  ")[0].lowercased()) }
    }
    var (ending, ticks, idleRounds) = (child.waitForEnd(milliseconds: 10_000), UInt64(0), 0)
    while ending == nil {
      // A change in the PIDs or the CPU time of pg_upgrade and its descendants counts as progress. The PostgreSQL
      // servers that pg_upgrade starts are not its descendants, so their work is not counted. That does not hide
      // progress, because each step of pg_upgrade starts new client programs or keeps a client program busy.
      let now = ([child.pid] + ProcessTree.descendants(of: child.pid)).reduce(0) {
        $0 + UInt64($1) + ProcessTree.processorTicks(of: $1)
      }
      (idleRounds, ticks) = (now == ticks ? idleRounds + 1 : 0, now)
      if idleRounds >= 60 { _ = child.whileRunning(ProcessTree.kill) }
      ending = child.waitForEnd(milliseconds: 10_000)
    }
    guard let ending, ending != .exited(0) else { return }
    let lines = output.withLock { $0 }.filter { !$0.isEmpty }
    let failureLines = lines.suffix(from: lines.lastIndex { $0.hasSuffix(" ok") }.map { $0 + 1 } ?? 0)
    let reports = try? PostgreSQLServer.shell(
      """
      find "$0/pg_upgrade_output.d" "$1" -type f \\( -name '*.txt' -o -name '*.log' \\) 2>/dev/null | while read -r f; do
        case $f in *.txt) head -n 20 "$f" ;; *) grep -E 'FATAL|ERROR|error:' "$f" | head -n 5 ;; esac
      done
      """, folders[0], folders[1])
    var cause = idleRounds >= 60 ? "made no progress for ten minutes" : "\(ending)"
    if reports?.contains(where: { $0.split(separator: "\"").contains("pg_attver") }) == true {
      cause =
        "PostgreSQL \(target.fullVersion) does not know a column option that the current server writes; install a minor "
        + "version of PostgreSQL \(target.version) that was released no earlier than the current server, and try again"
    }
    throw ServerError(
      .program, "pg_upgrade", cause + ":" + (failureLines + (reports ?? [])).map { "\n  " + $0 }.joined())
  }
}

extension PostgreSQLEngine {
  /// Upgrades the database on a volume whose servers have all been shut down; blocks.
  ///
  /// After an error, the next writer starts with the old version. The exception is an error in the final sync, after
  /// which it may find either version.
  package func upgrade(
    _ volume: Volume, of cluster: String, on writer: InstanceIdentifier, to version: Int,
    onProgress: @escaping @Sendable (String) -> Void
  ) throws {
    let capacity = InstanceClass.localSmall.capacity
    let starter = ServerStarter(
      engine: self, cluster: cluster, instance: writer, bounds: capacity...capacity, onLog: { _ in }, onWait: { _ in })
    let target = try PostgreSQLInstallation.find(version: version, in: options.places)
    try MajorUpgrade(starter: starter, target: target, onProgress: onProgress).run(on: volume)
  }
}
