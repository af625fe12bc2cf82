import ArgumentParser
import Borealis
@_exported public import BorealisClusterDirectory
import BorealisControl
import BorealisService
import BorealisSystem

/// The `borealis` command, for a program that registers plugins of its own first.
public enum BorealisCommand {
  /// Runs the command that the process's arguments name, and exits the process if it fails.
  public static func main() async { await BorealisTool.main() }
}

struct BorealisTool: AsyncParsableCommand {
  /// The output of `borealis --version`, which is also the version of the Debian package.
  static let version = ProcessStatus.currentRelease

  static let configuration = CommandConfiguration(
    commandName: "borealis",
    abstract: "Run self-hosted SQLite, \(EngineKind.serverTitles) clusters with the architecture of Amazon Aurora.",
    discussion: """
      A cluster has one writer and up to 15 readers. They share a log-structured volume, which by default has six \
      copies in three zones.

      Examples:
        borealis up /tmp/orders
        borealis sql --cluster /tmp/orders 'SELECT 1'
        borealis status /tmp/orders
      """,
    version: version,
    subcommands: [ScriptFeed.self, CheckMountCommand.self, NoCommand<BorealisTool>.self],
    groupedSubcommands: [
      CommandGroup(name: "Cluster", subcommands: clusters),
      CommandGroup(name: "Monitoring", subcommands: [ConsoleCommand.self, TopCommand.self, LogsCommand.self]),
      CommandGroup(
        name: "Security",
        subcommands: [
          KeyCommand.self, AccessKeyCommand.self, SecretsCommand.self, AllowCommand.self, AuditCommand.self,
        ]),
      CommandGroup(name: "Backup and restore", subcommands: backups),
      CommandGroup(name: "High availability", subcommands: machines),
      CommandGroup(name: "Volume", subcommands: volumes),
    ],
    defaultSubcommand: NoCommand<BorealisTool>.self)

  static func main() async {
    // Whatever the caller's umask is, other users must not be able to change a cluster's files or directories.
    umask(umask(0o077) | 0o022)
    HeapMemory.limitFreeMemory()
    ToolProgram.isThisProcess.withLock { $0 = true }
    do {
      var command = try parseAsRoot()
      if var audited = command as? any AuditedCommand {
        try audited.runAudited()
      } else if var asynchronous = command as? any AsyncParsableCommand {
        try await asynchronous.run()
      } else {
        try command.run()
      }
    } catch { exit(withError: error) }
  }

  private static let clusters: [any ParsableCommand.Type] = [
    UpCommand.self, DownCommand.self, SQLCommand.self, StatusCommand.self, EventsCommand.self, AddReaderCommand.self,
    RemoveInstanceCommand.self, ModifyCommand.self, RebootCommand.self, FailoverCommand.self, EndpointCommand.self,
    PromoteCommand.self, SetCommand.self, ParametersCommand.self,
    ProxyCommand.self, PatchCommand.self, BlueGreenCommand.self, CutoverCommand.self, ChaosCommand.self,
    CapacityCommand.self, CostCommand.self, HealthCheckCommand.self, ScrubCommand.self,
    ServeCommand.self, ImportCommand.self, BranchCommand.self,
  ]
  private static let machines: [any ParsableCommand.Type] = [
    NodeCommand.self, HostCommand.self, ControlCommand.self, CertsCommand.self, JoinCommand.self, MachineCommand.self,
    GlobalCommand.self, MaintenanceCommand.self, UpgradeCommand.self, DeclareLostCommand.self,
  ]
  private static let backups: [any ParsableCommand.Type] = [
    BackupsCommand.self, SnapshotCommand.self, RestoreCommand.self, CloneCommand.self, BacktrackCommand.self,
    AtCommand.self, DetachCommand.self, SalvageCommand.self, ClaimCommand.self, ExportCommand.self,
  ]
  private static let volumes: [any ParsableCommand.Type] = [
    FormatCommand.self, FileSystemCommand.self, MountCommand.self,
  ]
}
