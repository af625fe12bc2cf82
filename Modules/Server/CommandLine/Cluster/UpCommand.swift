import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisPostgreSQL
import BorealisRouter
import BorealisService
import BorealisSystem
import Foundation

/// `borealis up`: runs a cluster until it is stopped.
struct UpCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "up", abstract: "Run a cluster that is kept in a directory, until Ctrl-C or `borealis down`.",
    discussion: """
      The first time it makes the cluster: six storage nodes in three zones, a writer and readers. Later it starts what \
      cluster.json in the directory says. Options that describe the cluster count the first time only; those of the \
      backup, --reader-scaling and --tier count whenever they are given, and stay.

      With --engine postgresql the instances are PostgreSQL servers, the one that is installed, on mounts of the volume.

      With --storage rados:POOL the volume and cluster.json are kept in Ceph. The same command on another host, with any \
      new directory, takes the cluster over where this one is dead or silent, and is refused while it runs.

      With --nodes the storage nodes are those of `borealis node` on other machines, and go on when this ends.

      With --region it is the primary of a global database, and with --follow a secondary; see `borealis global`.
      """)

  @Argument(help: "The cluster's directory.") var directory: String
  @OptionGroup var options: ServiceOptions
  @OptionGroup var regions: RegionOptions

  func run() async throws {
    var options = options
    options.first = try await onThread(throwing: { [first = options.first] in
      var first = first
      try regions.ask(for: &first, in: directory)
      return first
    })
    try await options.run(in: directory, regions: regions)
  }
}

/// What `borealis up` and `borealis host` have in common.
struct ServiceOptions: ParsableArguments {
  @OptionGroup var first: FirstStartOptions
  #if Router
    @Option(
      help: """
        What leads clients to the instances of a server engine, each time that the cluster is started: kernel (Linux, as root: as \
        fast as a direct connection), relay (this process), automatic (the kernel where it can; the default).
        """) var forwarding: Forwarding?
  #endif
  @OptionGroup var backup: BackupOptions
  @OptionGroup var capacity: CapacityOptions
  @Option(help: ArgumentHelp("Append the load of each second to a trace, for `borealis capacity`.", valueName: "file"))
  var recordLoad: String?
  @Flag(help: "Show every line of the servers' logs, not only what failed.") var verbose = false

  /// Runs the cluster until it is stopped.
  ///
  /// - Parameter asHost: makes the file that of one of several hosts.
  func run(in directory: String, regions: RegionOptions? = nil, asHost: ((inout ClusterFile) throws -> Void)? = nil)
    async throws
  {
    var service = DirectoryService(directory, showsServerLog: verbose)
    service.tracePath = recordLoad
    service.storage = try first.address()
    var forServers = first.port.map { $0 > 0 } == true ? ["--port"] : []
    #if Router
      service.forwarding = forwarding ?? .automatic
      if forwarding != nil { forServers.append("--forwarding") }
    #endif
    do {
      try await service.run {
        let known = try first.cluster(in: directory, defaultReaders: asHost == nil ? 1 : 0)
        var file = try capacity.applied(to: backup.applied(to: known, in: directory))
        try regions?.apply(to: &file, in: directory)
        try first.machines.apply(to: &file, in: directory)
        try asHost?(&file)
        if file != known, file.isBegun != true { _ = try file.save(in: directory, since: known) }
        if file.engine == "sqlite" { tellUnused(forServers, file, in: directory) }
        return file
      }
    } catch let error as ControlError where error.reason == .taken {
      tell("Error: \(error)")
      throw ExitCode(64)
    }
  }
  /// SQLite's instances are in this process: nobody connects to a port.
  private func tellUnused(_ options: [String], _ file: ClusterFile, in directory: String) {
    let parameters = file.parameters?.isEmpty == false ? ["\"parameters\" in \(ClusterFile.path(in: directory))"] : []
    for option in options + parameters {
      LineWriter.errors.add(
        "warning: \(option) is for servers, and changes nothing here: SQLite runs within this process")
    }
  }
}

#if Router
  extension Forwarding: ExpressibleByArgument {}
#endif
