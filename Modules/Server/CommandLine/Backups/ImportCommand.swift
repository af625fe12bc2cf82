import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisService
import BorealisSystem
import Foundation

/// `borealis import`.
struct ImportCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import", abstract: "Move or copy a cluster into a service, from a backup that is not the service's.",
    discussion: """
      Run this command on a machine of the service. All its machines must reach the source's backup and key under the \
      same names. The result is a move if the source was stopped in order and the backup has its last commit, and \
      otherwise a copy. After a move, the source no longer starts, unless you run `borealis claim`.

      The new cluster accepts connections while it copies its pages. The command ends when nothing depends on the \
      source any more. The import continues if you interrupt the command, and repeating the command follows it again.

      Examples:
        borealis import /srv/rds /srv/orders orders --move --password-file master.password
        borealis import /srv/rds s3://bucket/archive orders --master-username master --password-file master.password
      """)

  @Argument(help: "The directory of the running service, or of one of its machines.") var directory: String
  @OptionGroup var source: SourceOptions
  @Argument(help: "The identifier of the new cluster.") var identifier: String
  @Option(
    help: ArgumentHelp(
      "The point in time: \(PointInTimeParser.forms). Default: the last commit in the backup.", valueName: "when"))
  var to: String?
  @Flag(help: "Fail unless the cluster gets the last commit of a source that was stopped in order.")
  var move: Bool = false
  @Option(
    help: ArgumentHelp(
      "A copy of the file backup.state from the directory of a stopped source, which proves its last commit.",
      valueName: "file"))
  var stopRecord: String?
  @OptionGroup(title: "Cluster options") var cluster: Settings

  /// The settings of the new cluster.
  struct Settings: ParsableArguments {
    @Option(help: ArgumentHelp("A file with the password that the master user gets.", valueName: "file"))
    var passwordFile: String
    @Option(
      help: ArgumentHelp(
        "The master user. Default: the name of the source's superuser, or of its master user in MySQL.",
        valueName: "name"))
    var masterUsername: String?
    @Flag(help: "Take all privileges beyond those of a master user from the source's roles, instead of refusing them.")
    var disableSuperusers: Bool = false
    @Option(
      help: ArgumentHelp("A parameter of the source to leave out. You can repeat this option.", valueName: "name"))
    var omitParameter: [String] = []
    @Option(help: "The number of instances, including the writer.") var instances: Int = 1
    @Option(name: .customLong("class"), help: "The instance class.") var size: String = "db.t4g.medium"
    @Option(help: "The port of the endpoints. Default: 5432 or 3306.") var port: Int?
    @Option(help: "The Region of the cluster.") var region: String = "eu-west-1"
    @Option(
      help: ArgumentHelp(
        "The name of the service's key that encrypts the cluster, or none. Default: default, if the source is encrypted.",
        valueName: "name"))
    var key: String?
    @Option(help: ArgumentHelp("A security group of the cluster. You can repeat this option.", valueName: "id"))
    var securityGroup: [String] = []
  }

  func run() throws {
    let (service, password): (TransferClient, String) = (try TransferClient(directory: directory), try password())
    let moment: PointInTime? = try to.map(PointInTime.echoing)
    let opened: BackupSource = try source.open(for: moment ?? .latest)
    let predecessor: Predecessor = Predecessor(opened, namedAs: source.source)
    var found: ImportSource = try ImportSource(opened, at: moment, stop: stop())
    if found.doubt == nil { found.doubt = try doubt(after: predecessor.findSuccession(), service) }
    let commit: RestorePoint = RestorePoint(lsn: LSN(found.backup.lsn), time: found.backup.time)
    if move, let doubt = found.doubt {
      throw ControlError(
        "this would not be a move, because \(doubt). Start the source if it does not run, stop it in order, and specify "
          + "its directory or --stop-record; or omit --move to import a copy as of \(commit)")
    }
    let moved: Predecessor? = found.doubt == nil ? predecessor : nil
    try moved?.check()
    var succession: Succession = newSuccession()
    say(
      found.doubt.map { "importing a copy as of \(commit); this is not a move, because \($0)" }
        ?? "moving the cluster: the backup has its last commit (\(commit))")

    var (last, hasContinued): (ImportProgress?, Bool) = (nil, false)
    func checkSource() {
      guard found.doubt == nil, !hasContinued, let now = try? source.open() else { return }
      hasContinued = found.hasContinued(in: now)
      if hasContinued {
        printToStderr("warning: the source has been started again; stop it, or stop using the new cluster")
      }
    }
    try service.perform(order(for: found, password: password)) {
      moved?.withdraw(succession)
    } onProgress: { progress in
      // The first report shows that the service has accepted the import.
      succession.successorID = progress.cluster
      if last == nil, let warning = moved?.record(succession) { printToStderr(warning) }
      if last?.endpoint == nil, let endpoint = progress.endpoint {
        say("cluster \(identifier) accepts connections at \(endpoint)")
        checkSource()
      }
      if progress.detail != last?.detail ?? "", progress.stage != .complete {
        printToStderr(printable(progress.detail))
      }
      let known: String? = last?.endpoint
      last = progress
      last?.endpoint = known ?? progress.endpoint
    }
    for note in last?.notes ?? [] { say(note) }
    checkSource()
    guard !hasContinued else {
      throw ControlError(
        "cluster \(identifier) is complete, but only a copy as of \(commit), because the source has been started "
          + "again. It lacks the source's later commits; to move those, delete it and repeat the move")
    }
    let result: String = found.doubt == nil ? "was moved with its last commit" : "is a copy as of \(commit)"
    say("cluster \(identifier) \(result), and no longer needs the source")
  }

  /// Returns why the source cannot be moved after a succession, unless this command only repeats that move.
  private func doubt(after earlier: Succession?, _ service: TransferClient) throws -> String? {
    guard let earlier else { return nil }
    if earlier.successor.hasPrefix(placePrefix), let id = earlier.successorID, try service.hasImported(id) {
      return nil
    }
    let reason: String = "\(earlier.successor) has already taken the source's place"
    guard move else { return reason }
    throw ControlError(
      "this would not be a move, because \(reason). Omit --move to import a copy; or delete that cluster, and run "
        + "`borealis claim SOURCE --as original` first")
  }

  private var placePrefix: String { "the cluster \(identifier) of the service in " }
  private func newSuccession() -> Succession {
    Succession(.moved, by: placePrefix + DirectoryIdentity.resolved(directory), at: SystemClock.wallClock)
  }

  /// Prints a line at once, because a script may wait for it.
  private func say(_ line: String) {
    print(printable(line))
    fflush(nil)
  }

  private func order(for found: ImportSource, password: String) -> ImportOrder {
    var order = ImportOrder(found, as: identifier, in: cluster.region, password: password)
    (order.masterUsername, order.disablesSuperusers) = (cluster.masterUsername, cluster.disableSuperusers)
    (order.instances, order.instanceClass, order.port) = (cluster.instances, cluster.size, cluster.port)
    (order.omittedParameters, order.securityGroups) = (cluster.omitParameter, cluster.securityGroup)
    order.keyName = cluster.key
    return order
  }

  private func password() throws(ControlError) -> String {
    guard let text = Files.text(of: cluster.passwordFile) else {
      throw ControlError("cannot read \(cluster.passwordFile): \(Files.reason())")
    }
    return String(text.prefix { !$0.isNewline })
  }

  private func stop() throws(ControlError) -> BackupState? {
    guard let stopRecord else { return nil }
    guard let state = BackupState.load(file: stopRecord) else {
      throw ControlError("\(stopRecord) is not a stop record; copy the file backup.state from the source's directory")
    }
    return state
  }
}

extension ImportCommand: AuditedCommand {
  var auditText: String { "import into \(directory) as \(identifier) at \(to ?? "latest")" }
}
