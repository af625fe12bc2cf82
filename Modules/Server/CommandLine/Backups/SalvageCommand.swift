import ArgumentParser
import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisService
import BorealisSystem
import Foundation

/// `borealis salvage`.
struct SalvageCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "salvage", abstract: "Save the newest consistent state on the surviving disks as a new cluster.",
    discussion: """
      Use this command if too few copies remain to open the volume, even with `borealis declare-lost`. It combines \
      the pages and logs of all storage nodes in and below the directory, including outdated ones, and names the last \
      commit that the new cluster contains. Later commits may be missing, even if they were acknowledged.

      Stop the cluster first. The storage nodes are only read, so the directory can be a copy or be mounted \
      read-only. For several machines, copy their node directories and one cluster.json into one directory. The \
      original no longer starts afterwards, unless you run `borealis claim`.

      Example:
        borealis salvage /srv/orders /srv/salvaged
      """)
  @Argument(help: "The cluster directory, or a directory with copies of its storage nodes.") var directory: String
  @Argument(help: "The directory for the new cluster. It must be empty or not exist, and it can be a mount point.")
  var newDirectory: String
  @Flag(
    help: """
      Also use commits that a failover may have rolled back, and assume that a protection group has not changed after \
      its last surviving log record. Check the database for corruption afterwards.
      """)
  var allowUnproven = false
  @Option(help: "The name of the cluster. Default: the original's.") var name: String?
  @Option(help: "The engine of the original, which is required if its cluster.json is lost.") var engine: String?
  @Option(
    help: ArgumentHelp(
      "The key of the disks, or of a backup that they depend on, unless cluster.json names it. You can repeat this "
        + "option; name the key of the disks last.", valueName: "key"))
  var sourceKey: [String] = []
  @Option(help: KeyName.helpForCopies) var key: String?
  @OptionGroup var moved: MovedSourceOptions
  @OptionGroup(title: "Backup options") var backup: BackupOptions

  private typealias Archived = (point: ArchivedPoint, history: BackupHistory)

  func run() throws {
    let path: String = RestoreTarget.resolved(newDirectory)
    try checkIsOutsideSource(path)
    try RestoreTarget.checkIsEmpty(path)
    printToStderr("reading the logs of the storage nodes in \(directory)")
    let source = try SalvageSource(directory, keys: try sourceKey.map(KeyName.normalized)) { printToStderr($0) }
    let definition: BackupDefinition? = source.file.map { BackupDefinition($0, in: directory) }
    let file: ClusterFile = try newFile(in: path, source, definition)
    let (sources, target) = (try moved.destinations(), try RestoreTarget(path))
    let state: SalvagedState
    do {
      state = try newestState(of: source)
      printToStderr("copying the database as of \(describe(state))")
      try source.makeCluster(file, in: target, from: state, sources: sources, progress: meter("copied"))
    } catch {
      target.discard()
      throw error
    }
    let archived: Archived? = source.lastArchivedCommit(of: state)
    var succession: Succession = Succession(.salvaged, byDirectory: path)
    succession.lsn = archived?.point.commit.lsn.value
    if let warning = Predecessor(salvaging: source, history: archived?.history).record(succession) {
      printToStderr(warning)
    }
    print(
      "created \(file.identifier) in \(path) from the storage nodes "
        + "\(source.nodes.map(\.description).joined(separator: ", ")); start it with "
        + "`borealis up \(ShellWord.quoted(path))`")
    for line in findings(state, source, archived) { print(line) }
    for original in DirectoryIdentity.originals(of: directory) {
      print("Only a copy was salvaged, so the original in \(original) can still start.")
    }
    if file.engineKind.isServer { print("Its first start ends any replication with outside servers.") }
    try NewClusterReport.print(file, in: path, original: definition, isReplacement: false)
  }

  private func checkIsOutsideSource(_ path: String) throws(ControlError) {
    // A path that does not exist yet is resolved through its nearest ancestor that does.
    var existing: URL = URL(fileURLWithPath: path).standardizedFileURL
    while !Files.exists(existing.path) { existing.deleteLastPathComponent() }
    let source: String = URL(fileURLWithPath: directory).resolvingSymlinksInPath().path
    guard Files.exists(directory) else { throw ControlError("\(directory) does not exist; check the path") }
    guard !(existing.resolvingSymlinksInPath().path + "/").hasPrefix(source + "/") else {
      throw ControlError("cannot create the cluster inside \(directory), which must not change; specify another path")
    }
  }

  /// Returns the new cluster's file, which has the settings of a restored copy.
  private func newFile(in path: String, _ source: SalvageSource, _ definition: BackupDefinition?) throws -> ClusterFile
  {
    guard let engine = source.file?.engine ?? engine else {
      throw ControlError(
        "\(directory) has no cluster.json; copy the original's into it, or specify the engine with --engine")
    }
    guard engine == self.engine ?? engine else {
      throw ControlError("cannot use --engine: the disks belong to a \(engine) cluster; omit the option")
    }
    let name: String = name ?? source.file?.identifier ?? "salvaged"
    var file: ClusterFile =
      definition?.copy(named: name) ?? ClusterFile(identifier: name, readers: 1, size: InstanceClass.localSmall.name)
    file.engine = try EngineKind.named(engine).name
    file.key = try key.map { $0 == "none" ? nil : try KeyName.normalized($0) } ?? source.key
    file.pageSize = source.salvage.pageSize == Storage.defaultNodes.pageSize ? nil : source.salvage.pageSize
    (file.isBegun, file.otherKeys, file.backupSources) = (true, nil, nil)
    file.disableActionsOfOriginal()
    try file.apply(backup.assignments, in: path)
    file.isBegun = nil
    try file.checkKeyLocation(in: path)
    try file.checkSettings(in: path)
    return file
  }

  private func newestState(of source: SalvageSource) throws(ControlError) -> SalvagedState {
    do { return try source.newestState(allowsUnproven: allowUnproven, progress: meter("verified")) } catch {
      var remedies: [String] = ["add the directories of further storage nodes, even outdated ones"]
      if case .separateHistories = error { remedies = ["keep only the disks of one copy in the directory"] }
      if !allowUnproven, error.page == nil, let commit = source.salvage.newestUnprovenCommit {
        remedies.append("use --allow-unproven to get LSN \(commit) without proof that it is consistent")
      }
      if let (point, history) = source.lastArchivedCommit(of: nil) {
        remedies.append("restore the backup, which ends at \(point.described), with \(restoreCommand(history))")
      }
      throw ControlError(
        "the disks have no state that is known to be consistent, because \(error); "
          + remedies.joined(separator: ", or "))
    }
  }

  // MARK: Output

  /// Returns a function that prints the progress of a step at most every five seconds.
  private func meter(_ verb: String) -> SalvageSource.Progress {
    var next: ContinuousClock.Instant = .now + .seconds(1)
    return { done, total in
      guard .now >= next else { return }
      next = .now + .seconds(5)
      printToStderr("\(verb) \(done) of \(total)")
    }
  }

  private func describe(_ state: SalvagedState) -> String {
    state.time.map { "\(RestorePoint(lsn: state.commit, time: $0))" } ?? "LSN \(state.commit), whose time is unknown"
  }

  private func restoreCommand(_ history: BackupHistory) -> String {
    "`borealis restore \(ShellWord.quoted(history.place.address)) NEW-DIRECTORY --backup \(history.identifier)`"
  }

  /// Returns sentences that say which commits the new cluster has, and where later ones may be found.
  private func findings(_ state: SalvagedState, _ source: SalvageSource, _ archived: Archived?) -> [String] {
    var lines: [String] = [
      "The last commit that it contains is \(describe(state)).",
      "Later commits may be missing, even if they were acknowledged.",
    ]
    if source.salvage.lastDurable > state.commit {
      let reason: String = state.obstacle.map { ", because \($0)" } ?? ""
      lines.append("The commits from there up to at least LSN \(source.salvage.lastDurable) are missing\(reason).")
    }
    if !state.isConfirmed { lines.append("A failover may have rolled back its last commits in the original.") }
    if !state.assumedIdle.isEmpty {
      let groups: String = state.assumedIdle.map(\.description).joined(separator: ", ")
      lines.append("It may lack changes to \(groups), so check the database for corruption before you use it.")
    }
    if !allowUnproven, state.obstacle?.page == nil, let later = source.salvage.newestUnprovenCommit,
      later > state.commit
    {
      lines.append("With --allow-unproven, it would reach LSN \(later), which the disks cannot confirm.")
    }
    if let (point, history) = archived, point.commit.lsn > state.commit {
      lines.append("The backup has a newer commit (\(point.described)); restore it with \(restoreCommand(history)).")
    }
    return lines
  }
}
