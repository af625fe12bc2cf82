import ArgumentParser
import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisService
import BorealisSystem
import Foundation

/// `borealis restore`.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore", abstract: "Restore a backup to a new cluster (point-in-time recovery).",
    discussion: """
      You can restore any commit within the retention period, or a snapshot. The new cluster gets the original's \
      parameters, instances, endpoints and scaling, and the command prints what differs. Read-only access to the \
      source is sufficient. Start the new cluster with `borealis up`.

      Examples:
        borealis restore /srv/orders /srv/restored --to '10 min ago'
        borealis restore s3://bucket/orders /srv/orders --replace
      """)
  @OptionGroup var source: SourceOptions
  @Argument(help: NewCluster.directoryHelp) var directory: String
  @OptionGroup(title: "Restore options") var target: Target
  @OptionGroup(title: "Cluster options") var options: NewClusterOptions
  @OptionGroup(title: "Backup options") var backup: BackupOptions

  /// The options of the restore itself, which form a group so that the help text shows them first.
  struct Target: ParsableArguments {
    @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when"))
    var to = "latest"
    @Flag(
      help: """
        Take the place of the original cluster, which must be stopped: keep its name, ports, passwords, certificate \
        authority, archiving and backup settings, so that clients need no change. Replication with outside servers \
        ends, and the original no longer starts.
        """)
    var replace = false
    @Option(
      help: ArgumentHelp(
        """
        A file with the original's superuser password. It decrypts the certificate authority for --replace, and any \
        parameters that contain credentials. Default: the environment variable BOREALIS_SUPERUSER_PASSWORD.
        """, valueName: "file"))
    var passwordFile: String?
    @Flag(help: "With --replace, continue without the password. Clients then need the new certificate authority.")
    var withoutPassword = false
    @Option(
      help: ArgumentHelp(
        """
        A file that a `commitsLost` event names. The new cluster shows the database as it was after those commits. \
        Repeat the option for the files of several storage nodes.
        """, valueName: "file"))
    var lostCommits: [String] = []

    func validate() throws {
      if !lostCommits.isEmpty, to != "latest" {
        throw ValidationError("--lost-commits and --to cannot be used together")
      }
      if withoutPassword, !replace { throw ValidationError("--without-password requires --replace") }
      if passwordFile != nil, withoutPassword {
        throw ValidationError("--password-file and --without-password cannot be used together")
      }
    }
  }

  func run() throws {
    var source = source.trying(options.key)
    // Opening the destination loads the backup's keys, which are needed if the files of `--lost-commits` are encrypted.
    if !target.lostCommits.isEmpty { _ = try BackupSource.destination(source.source, keys: source.keys.names()) }
    let lost = try target.lostCommits.isEmpty ? nil : LostCommitFiles(target.lostCommits)
    if let lost, source.backup == nil { source.backup = try source.open().earlierBackup(for: lost) }
    var new = try NewCluster(in: directory, from: source, at: lost.map { "lsn:\($0.after.value)" } ?? target.to)
    new.lost = lost
    if new.definition?.isLocked == true, !target.withoutPassword, let password = try password() {
      try new.definition?.unlock(password: password)
    }
    if target.replace { new.definition?.enforcePassword() }
    let file =
      try target.replace
      ? replacement(new.definition) : new.definition?.copy(named: options.name ?? new.manifest.cluster)
    try new.create(file, options, backup, isCopied: true, isReplacement: target.replace)
  }

  private func replacement(_ definition: BackupDefinition?) throws(ControlError) -> ClusterFile {
    guard let definition else {
      throw ControlError(
        """
        cannot use --replace: this backup has no cluster definition, because an earlier release or a Swift program \
        without a directory wrote it; restore it with --live, and specify the original's --port, --parameter and \
        --backup-to
        """)
    }
    guard !definition.isLocked || target.withoutPassword else {
      throw ControlError(
        """
        the secrets in this backup are encrypted with the original's superuser password; provide it with \
        --password-file or in BOREALIS_SUPERUSER_PASSWORD, or add --without-password to get a new certificate authority
        """)
    }
    let file = definition.replacement()
    if let name = options.name, name != file.identifier {
      throw ControlError("cannot use --name \(name) with --replace, which keeps the name '\(file.identifier)'; omit it")
    }
    return file
  }
  private func password() throws(ControlError) -> String? {
    guard let passwordFile = target.passwordFile else {
      return ProcessInfo.processInfo.environment["BOREALIS_SUPERUSER_PASSWORD"]
    }
    guard let text = Files.text(of: passwordFile) else {
      throw ControlError("cannot read \(passwordFile): \(Files.reason())")
    }
    return String(text.prefix { !$0.isNewline })
  }
}

/// `borealis clone`.
struct CloneCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "clone", abstract: "Create a copy-on-write clone of a cluster from its backup.",
    discussion: """
      The clone reads pages from the backup until it modifies them, and has the original's server parameters. If \
      that backup is in the original's directory, the clone keeps hard links to it, or a copy on another disk. \
      Start it with `borealis up`. `borealis detach` makes it independent later.

      Examples:
        borealis clone /srv/orders /srv/staging
        borealis clone /srv/orders /srv/audit --at snapshot:before-upgrade
      """)
  @OptionGroup var source: SourceOptions
  @Argument(help: NewCluster.directoryHelp) var directory: String
  @OptionGroup(title: "Clone options") var target: Target
  @OptionGroup(title: "Cluster options") var options: NewClusterOptions
  @OptionGroup(title: "Backup options") var backup: BackupOptions

  /// The options of the clone itself, which form a group so that the help text shows them first.
  struct Target: ParsableArguments {
    @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when"))
    var at = "latest"
    @Flag(help: "Copy all pages in the background, as a restore does.") var independent = false
  }

  func run() throws {
    try NewCluster(in: directory, from: source.trying(options.key), at: target.at).create(
      nil, options, backup, isCopied: target.independent)
  }
}

/// The steps that `restore` and `clone` have in common.
private struct NewCluster {
  static var directoryHelp: ArgumentHelp {
    "The directory for the new cluster. It must be empty or not exist, and it can be a mount point."
  }
  let directory: String
  let moment: PointInTime
  let source: BackupSource
  /// The source as the user has named it.
  let sourceName: String
  let manifest: HistoryManifest
  var definition: BackupDefinition?
  var lost: LostCommitFiles?

  init(in given: String, from options: SourceOptions, at written: String) throws {
    (directory, moment) = (RestoreTarget.resolved(given), try PointInTime.echoing(written))
    try RestoreTarget.checkIsEmpty(directory)
    (source, sourceName) = (try options.open(for: moment), options.source)
    (manifest, definition) = (try source.manifest(), try source.definition())
  }

  /// Creates the cluster directory, and prints how to continue.
  ///
  /// `derived` has the original's settings. If it is nil, the cluster takes only the database server's settings from
  /// the backup, and all other settings have their defaults.
  func create(
    _ derived: ClusterFile?, _ options: NewClusterOptions, _ backup: BackupOptions, isCopied: Bool,
    isReplacement: Bool = false
  ) throws {
    let name = options.name ?? manifest.cluster
    var file = derived ?? ClusterFile(identifier: name, readers: 1, size: InstanceClass.localSmall.name)
    if derived == nil, let definition { file.adoptServerSettings(of: definition) }
    (file.engine, file.key) = (manifest.engine, try KeyName.ofCopy(options.key, of: source))
    try options.apply(to: &file, in: directory, isReplacement: isReplacement)
    try file.apply(backup.assignments + options.others.set, in: directory)
    let replaced: Predecessor? = isReplacement ? Predecessor(source, namedAs: sourceName) : nil
    try replaced?.check()
    if isReplacement { try source.checkOriginalIsStopped(before: file) }
    let point = try source.resolve(moment)
    if let lost, point.commit.lsn != lost.after {
      throw ControlError(
        "this backup has no commit at LSN \(lost.after), which the lost commits follow; specify the backup of the "
          + "cluster that reported them")
    }
    // An encrypted clone cannot keep the plaintext objects of its source, so it copies the pages to survive it.
    let isCopied: Bool = isCopied || file.key != nil && !manifest.isEncrypted
    let (origin, rejection) = try source.makeCluster(
      file, in: directory, at: point, isCopied: isCopied, storage: try options.address(),
      replacing: isReplacement ? definition : nil, adding: lost)
    if let warning = replaced?.record(Succession(.replaced, byDirectory: directory)) { printToStderr(warning) }
    if let lost { print("applied the lost commits up to LSN \(lost.last)") }
    let (word, address) = (ShellWord.quoted(directory), source.history.place.address)
    print("created \(file.identifier) in \(directory) from \(point.described); start it with `borealis up \(word)`")
    let isKept: Bool = blocking { [directory] in await BackupDestination.beside(directory).keeps(origin) }
    print(
      isCopied
        ? """
        The cluster accepts queries as soon as it starts, and copies its pages from \(address) in the background; \
        `borealis status \(word)` shows the progress.
        """
        : isKept
          ? "The clone shares unchanged pages with \(address), and keeps them if that is deleted."
          : """
          The clone reads unchanged pages from \(address), so that backup must remain available until you run \
          `borealis detach \(word)`.
          """)
    try describe(file, isReplacement: isReplacement, rejection)
  }

  private func describe(_ file: ClusterFile, isReplacement: Bool, _ rejection: BackupSinkError?) throws {
    try NewClusterReport.print(file, in: directory, original: definition, isReplacement: isReplacement)
    if isReplacement { print("If the original's files exist, keep them until the new cluster has copied all pages.") }
    guard let rejection else { return }
    fflush(nil)
    printToStderr(
      """
      warning: no hold could be stored in the source backup (\(rejection)). If the original is running, it may delete \
      objects that leave its retention period before they are copied, so start the new cluster soon
      """)
    let backup = try file.backup(in: directory)
    let place = backup.place ?? .beside(directory)
    guard backup.isOn, place.location == source.history.place.location else { return }
    printToStderr(
      """
      warning: the new cluster is backed up to \(place.address), which has just rejected a write. Start it with \
      credentials that can write there, or with another --backup-to; until then it runs without a backup
      """)
  }
}
