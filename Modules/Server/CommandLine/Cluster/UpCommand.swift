import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMachines
import BorealisParsing
import BorealisRouter
import BorealisService
import BorealisSystem
import Foundation

/// `borealis up`: runs a cluster until it is stopped.
struct UpCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "up", abstract: "Create or start a cluster, and run it until Ctrl-C or `borealis down`.",
    discussion: """
      The first run creates the cluster in the given directory, by default with one writer, one reader and six \
      storage nodes in three zones. Later runs start the cluster that cluster.json in that directory describes. \
      Options that define the cluster apply only when it is created. The backup options, the security options \
      other than --key, the optional features, --listen, --set, --reader-scaling and --tier apply whenever you \
      specify them, and are saved.

      Only this machine can connect unless you specify --listen. The endpoints and the proxy then accept clients on \
      that address, require TLS, and enforce the allow-list.

      With --engine postgresql, mysql or mariadb, each instance is a process of the installed database server that \
      runs on a mount of the volume.

      With --storage, the volume and cluster.json are stored in Ceph. If this process fails or stops responding, \
      run the same command with a new directory on another machine to take over the cluster. The takeover is \
      refused while this process responds.

      With --nodes, the cluster uses storage nodes that `borealis node` runs on other machines. They keep running \
      when this command exits.

      With --region, the cluster is the primary Region of a global database. With --follow, it is a secondary \
      Region. See `borealis global`.

      With --standby-of, the cluster follows an existing PostgreSQL server until `borealis promote`.

      Examples:
        borealis up /tmp/orders
        borealis up /srv/shop --engine postgresql --readers 2 --listen 10.0.0.1 --port 5432
        borealis up /srv/shop --backup-to s3://bucket/shop --backup-window 7d
        borealis up /srv/trial --standby-of postgresql://replicator@db1,db2/postgres
      """)

  @Argument(help: "The cluster directory.") var directory: String
  @OptionGroup var options: ServiceOptions
  @OptionGroup(title: "Global database options") var regions: RegionOptions
  @OptionGroup(title: "Standby cluster options") var standby: StandbyOptions
  @Flag(help: "Fail instead of creating a cluster if the directory contains none. Use this option in services.")
  var existing = false

  func run() async throws {
    try await onThread(throwing: { try IdentityGuard(directory).checkIsNotOfService(isUnattended: existing) })
    guard !existing || Files.exists(ClusterFile.path(in: directory)) else {
      throw ControlError(
        """
        \(directory) contains no cluster, and --existing forbids creating one; mount its disk, or create the cluster \
        first with `borealis up \(ShellWord.quoted(directory))`
        """)
    }
    var options = options
    options.first = try await onThread(throwing: { [first = options.first] in
      var first = first
      try regions.ask(for: &first, in: directory)
      try standby.complete(&first, in: directory)
      return first
    })
    try await options.run(in: directory, regions: regions, standby: standby.setup, isUnattended: existing)
  }
}

/// The options and the startup code that `borealis up` and `borealis host` share.
struct ServiceOptions: ParsableArguments {
  @OptionGroup(title: "Cluster options") var first: FirstStartOptions
  #if Router
    @Option(
      help: """
        How endpoints forward connections to database servers: kernel (requires Linux and root, and is as fast \
        as a direct connection), relay (through this process), or automatic (kernel if possible). This setting is \
        not saved. Default: automatic.
        """) var forwarding: Forwarding?
  #endif
  @OptionGroup(title: "Cluster options") var names: ServerNamesOption
  @OptionGroup(title: "Security options") var protection: ProtectionOptions
  @OptionGroup(title: "Optional features") var features: FeatureOptions
  @OptionGroup(title: "Backup options") var backup: BackupOptions
  @OptionGroup(title: "Backup options") var moved: MovedSourceOptions
  @OptionGroup(title: "Scaling and cost options") var capacity: CapacityOptions
  @Option(
    help: ArgumentHelp(
      "Append the load to a trace file every second, for use with `borealis capacity`.", valueName: "file"))
  var recordLoad: String?
  @OptionGroup var metrics: MetricsOption
  @Option(
    help: ArgumentHelp(
      "The duration from which SQLite logs a statement as slow. This setting is not saved.", valueName: "duration"))
  var slowQueryTime = "1s"
  @Flag(help: "Print the complete database server logs instead of only the failures.") var verbose = false
  @OptionGroup(title: "Cluster options") var others: SetOption

  /// Runs the cluster until it is stopped.
  ///
  /// A service starts its clusters with `--existing`, which sets `isUnattended`.
  ///
  /// - Parameter asHost: Adds the settings of a host to the cluster file; nil for `borealis up`.
  func run(
    in directory: String, regions: RegionOptions? = nil, standby: StandbySetup = StandbySetup(),
    isUnattended: Bool = false, asHost: (@Sendable (inout ClusterFile) throws -> Void)? = nil
  ) async throws {
    let assignments =
      try backup.assignments + capacity.assignments + protection.assignments + features.assignments()
      + [Assignment("serverNames", names.serverNames, from: "--server-names")] + others.set
    var service = DirectoryService(directory, isInForeground: true)
    (service.showsServerLog, service.isUnattended) = (verbose, isUnattended)
    (service.tracePath, service.standby) = (recordLoad, standby)
    service.storage = try first.address()
    service.givenSettings = Set(
      try assignments.compactMap { try $0.map { try ClusterSetting.named($0.name).name } }
        + [first.size.map { _ in "class" }, first.readers.map { _ in "readers" }].compactMap(\.self))
    guard let slow = DurationParser.duration(slowQueryTime), slow <= .days(1) else {
      throw ValidationError("invalid value '\(slowQueryTime)' for --slow-query-time: specify a duration such as 100ms")
    }
    service.slowQueryTime = slow
    try await metrics.serve(.cluster(directory: directory))
    var forServers = first.port.map { $0 > 0 } == true ? ["--port"] : []
    #if Router
      service.isRelayed = forwarding.flatMap { $0 == .automatic ? nil : $0 == .relay }
      if forwarding != nil { forServers.append("--forwarding") }
    #endif
    do {
      let deployment = try await service.start { [forServers] in
        let known = try first.cluster(in: directory, defaultReaders: asHost == nil ? 1 : 0)
        var file = known
        try moved.apply(to: &file)
        try regions?.apply(to: &file, in: directory)
        try first.machines.apply(to: &file, in: directory)
        try asHost?(&file)
        let listen = Assignment("listen", file.region == nil ? regions?.listen : nil, from: "--listen")
        try file.apply([listen] + assignments, in: directory)
        try protection.apply(to: &file, in: directory)
        try standby.apply(to: &file, in: directory)
        if file != known, file.isBegun != true { _ = try file.save(in: directory, since: known) }
        if !file.engineKind.isServer { warnOfUnused(forServers, file, in: directory) }
        return file
      }
      try await deployment?.waitUntilStopped()
    } catch let error as ControlError where error.reason == .taken {
      printToStderr("Error: \(error)")
      throw ExitCode(64)
    }
  }
  /// Warns of options that have no effect on SQLite.
  private func warnOfUnused(_ options: [String], _ file: ClusterFile, in directory: String) {
    let parameters = file.parameters?.isEmpty == false ? ["\"parameters\" in \(ClusterFile.path(in: directory))"] : []
    for option in options + parameters {
      LineWriter.errors.add(
        "warning: \(option) applies only to \(EngineKind.serverTitles) and is ignored, because "
          + "SQLite runs inside this process")
    }
  }
}

#if Router
  extension Forwarding: ExpressibleByArgument {}
#endif
