import BorealisEncryption
import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisLifecycle
import BorealisParsing
import BorealisService
import Foundation

/// `borealis backups`.
struct BackupsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backups", abstract: "List, verify and repair the contents of a backup.",
    discussion: """
      Examples:
        borealis backups /srv/orders
        borealis backups verify s3://bucket/orders --rehearse
        borealis backups repair /srv/orders
        borealis backups commits /srv/orders --around 14:03 --within 10min
      """,
    subcommands: [List.self, Verify.self, Repair.self, Base.self, Commits.self, Release.self],
    defaultSubcommand: List.self)

  /// `borealis backups list`.
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List the restorable windows, snapshots and holds of a backup.",
      discussion: "A destination lists all of its backups, and a cluster directory lists that cluster's backup.")
    @OptionGroup var source: SourceOptions
    @Flag(help: "Print each backup as a JSON object on a line of its own.") var json = false

    func run() throws {
      let moved = try source.moved.destinations()
      for opened in try BackupSource.all(
        source.source, named: source.backup, sources: moved, keys: try source.keys.names(),
        onNote: { printToStderr($0) })
      {
        let summary = try opened.summary()
        if json {
          print(try JSONText.checked(summary, .escapingSlashes))
        } else {
          show(summary, in: opened.history.place.address)
        }
      }
    }
    private func show(_ summary: BackupSummary, in address: String) {
      print(
        "backup \(summary.history) of \(printable(summary.cluster)) (\(printable(summary.engine))) in \(address), "
          + "\(ByteCount(summary.bytes))")
      for window in summary.windows {
        print("  restorable  \(utc(window.from.time)) to \(utc(window.to.time)), any commit")
      }
      if summary.windows.isEmpty { print("  no commit is restorable" + (summary.damage == nil ? " yet" : "")) }
      if let source = summary.source {
        print("  origin      backup \(source.history) in \(printable(source.place)), at \(source.point)")
        let dependency =
          source.isNeededForLatest
          ? "this backup depends on its origin, and cannot be restored without it"
          : source.isNeeded
            ? "only commits before all pages were copied depend on the origin"
            : "this backup contains a copy of its origin, and is self-contained"
        print("              \(dependency)")
      }
      for pin in summary.snapshots {
        let remark = summary.damage?.snapshots.contains(pin.name) == true ? "   DAMAGED" : ""
        print("  snapshot    \(pin.name)   \(pin.point)\(remark)")
      }
      for pin in summary.holds {
        print(
          "  hold        \(pin.name)   \(pin.point)   for \(printable(pin.owner))"
            + (pin.expires.map { ", until \(utc($0))" } ?? ""))
      }
      print("  verified    \(summary.contentsVerifiedAt.map(utc) ?? "never")")
      for problem in BackupCondition(summary).problems { print("  damage      \(printable(problem))") }
    }
  }

  /// `borealis backups commits`.
  struct Commits: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "commits", abstract: "List the commits around a point in time, with their sizes.",
      discussion: """
        Use this command to find the moment before a mistake: a large update writes many pages, and a dropped \
        table of a database server frees them. The last column is the point to pass to `at`, `restore` or `backtrack` \
        in order to leave out a commit and all later ones. These are commits of the volume. With a database server, \
        one of them can contain several transactions, a part of a large transaction, or the writes of a checkpoint.
        """)
    @OptionGroup var source: SourceOptions
    @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when"))
    var around = "latest"
    @Option(
      help: ArgumentHelp(
        "List the largest commits within this time before and after the point, such as 10min, instead of the nearest.",
        valueName: "duration"))
    var within: String?
    @Option(help: "The maximum number of commits.") var count = 20
    @Flag(help: "Print each commit as a JSON object on a line of its own.") var json = false

    func validate() throws {
      guard (1...100_000).contains(count) else { throw ValidationError("--count must be from 1 to 100000") }
      if let within, PointInTimeParser.span(within) == nil {
        throw ValidationError("invalid value '\(within)' for --within: specify a duration such as 30s or 10min")
      }
    }
    func run() throws {
      let moment = try PointInTime.echoing(around)
      let commits = try source.open(for: moment).commits(
        around: moment, count: count, largestWithin: within.flatMap(PointInTimeParser.span))
      if json { return try commits.forEach { print(try JSONText.checked($0, .escapingSlashes)) } }
      guard !commits.isEmpty else { return print("the backup has no commits in this range") }
      let rows = commits.map {
        [
          utc($0.commit.time), "\($0.commit.lsn)", "\(ByteCount($0.bytes))", "\($0.pagesWritten)", "\($0.pagesFreed)",
          "lsn:\($0.previousLSN)",
        ]
      }
      for line in table(["time", "LSN", "size", "pages written", "pages freed", "state before"], rows) { print(line) }
    }
  }

  /// `borealis backups verify`.
  struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "verify",
      abstract: "Read a backup completely, and verify its checksums and the continuity of its log.",
      discussion: """
        The result is recorded in the backup, unless the destination is read-only. The cluster then reports the \
        damage, and repairs it if it can.
        """)
    @OptionGroup var source: SourceOptions
    @Flag(help: "Also start a temporary cluster from the latest commit and run integrity_check or pg_amcheck on it.")
    var rehearse =
      false
    @OptionGroup var parameters: ParameterOptions

    func validate() throws {
      if !rehearse, !parameters.parameter.isEmpty { throw ValidationError("--parameter requires --rehearse") }
    }
    func run() throws {
      let opened = try source.open()
      var problems = try opened.verifyShowingProgress()
      opened.notifyCluster()
      let isIntact = problems.isEmpty
      if rehearse, isIntact {
        let point = try opened.lastArchivedCommit()
        printToStderr("starting a temporary cluster from \(point.described)")
        problems += try TemporaryClone.with(opened, at: point, readers: 0, adjusting: parameters.applyToCopy) {
          try $0.check()
        }
      }
      for problem in problems { print("PROBLEM \(printable(problem))") }
      if !isIntact {
        let directory = opened.file == nil ? "DIRECTORY" : ShellWord.quoted(source.source)
        fflush(nil)
        printToStderr(
          """
          While the cluster runs, `borealis backups repair \(directory)` repairs what its volume still has. Keep any \
          damaged objects, because snapshots, clones and the cluster may need their intact pages.
          """)
      }
      guard problems.isEmpty else { throw ExitCode.failure }
      print(
        "backup \(opened.history.identifier) is intact" + (rehearse ? ", and the engine's integrity check passed" : ""))
    }
  }

  /// `borealis backups release`.
  struct Release: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "release",
      abstract: "Release the hold that a deleted clone has on a backup.",
      discussion: """
        A hold keeps the data that a clone reads from the backup. If the clone still exists, releasing its hold \
        causes it to lose data.
        """)
    @OptionGroup var source: SourceOptions
    @Argument(help: "The name of the hold, as listed by `borealis backups`.") var hold: String

    func run() throws {
      try IdentityGuard(source.source).check(.backup)
      let (opened, hold) = (try source.open(), hold)
      try wait { try await opened.history.release(hold: hold, sources: opened.places.places) }
      print("hold \(hold) was released")
    }
  }
}

/// `borealis snapshot`.
struct SnapshotCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "snapshot",
    abstract: "Create, copy and delete snapshots.",
    discussion: """
      A snapshot gives a name to a commit and keeps it restorable beyond the retention period.

      Examples:
        borealis snapshot /srv/orders before-upgrade
        borealis snapshot copy /srv/orders before-upgrade --to s3://bucket/archive
      """,
    subcommands: [Create.self, Copy.self, Delete.self], defaultSubcommand: Create.self)

  /// `borealis snapshot create`.
  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "create", abstract: "Create a snapshot. No data is copied.")
    @OptionGroup var source: SourceOptions
    @Argument(help: "The name of the snapshot.") var name: String
    @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when")) var at = "latest"

    func run() throws {
      try IdentityGuard(source.source).check(.backup)
      let (moment, name) = (try PointInTime.echoing(at), name)
      let opened = try source.open(for: moment)
      let point = try opened.resolve(moment)
      try wait { try await opened.history.makeSnapshot(name, at: point, opened.places) }
      print("snapshot \(name.lowercased()): \(point.described)")
      if let file = opened.file, file.backupTo == nil {
        printToStderr(
          """
          note: the snapshot is stored in the cluster directory and would be lost with it; use `borealis snapshot \
          copy` to store a copy elsewhere
          """)
      }
    }
  }
  /// `borealis snapshot copy`.
  struct Copy: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "copy", abstract: "Copy a snapshot to another destination as a self-contained backup.",
      discussion: """
        For a snapshot of a service, specify the directory of the running service or of one of its machines as the \
        source. `borealis import` restores the copy in any service.
        """)
    @OptionGroup var source: SourceOptions
    @Argument(help: "The name of the snapshot.") var name: String
    @Option(help: ArgumentHelp("The destination: a directory or s3://bucket/prefix.", valueName: "destination")) var to:
      String
    @Option(help: KeyName.helpForCopies) var key: String?
    @Option(help: "The Region of a service's snapshot, if several Regions have one of that name.") var region: String?

    func run() throws {
      let plain: BackupDestination = try BackupDestination(written: to)
      let stored: SnapshotLocation? =
        try ServiceCheck.isService(source.source)
        ? TransferClient(directory: source.source).locate(snapshot: name, in: region) : nil
      var options: SourceOptions = source
      if let stored {
        (options.source, options.backup) = (stored.location, stored.history)
        options.keys.sourceKey += stored.keys
      }
      let (opened, name): (BackupSource, String) = (try options.trying(key).open(), name)
      let key = try KeyName.ofCopy(key, of: opened)
      if let key { try KeyName.check(key, isOutside: [plain.address]) }
      let keyring = try key.map { try KeyName.keyring($0, others: []) }
      try keyring?.prepare()
      let target = plain.using(keyring)
      let progress = ByteProgress("copied")
      let copy = try wait {
        let copy = try await opened.history.copySnapshot(
          stored?.name ?? name, to: target, sources: opened.places.places
        ) {
          progress.show($0)
        }
        guard let stored else {
          try await BackupDefinition.copy(from: opened.history, to: copy)
          return copy
        }
        try await BackupDefinition.copyWithoutSecrets(from: opened.history, to: copy)
        // In the service's backup, a snapshot is named by its resource ID, which stays if the identifier is too long.
        guard IdentifierRules.problem(of: name.lowercased()) == nil else { return copy }
        try await copy.makeSnapshot(name, at: copy.resolve(.snapshot(stored.name)), KnownPlaces([copy.place]))
        try await copy.deleteSnapshot(stored.name)
        return copy
      }
      progress.end()
      print(
        "snapshot \(name) was copied to \(target.address) as backup \(copy.identifier)"
          + (key.map { ", encrypted with \($0)" } ?? ""))
    }
  }
  /// `borealis snapshot delete`.
  struct Delete: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "delete", abstract: "Delete a snapshot.")
    @OptionGroup var source: SourceOptions
    @Argument(help: "The name of the snapshot.") var name: String

    func run() throws {
      try IdentityGuard(source.source).check(.backup)
      let (opened, name) = (try source.open(), name)
      try wait { try await opened.history.deleteSnapshot(name, sources: opened.places.places) }
      print("snapshot \(name) was deleted")
    }
  }
}

/// Shows the progress of a long operation on a terminal.
struct ByteProgress {
  private let verb: String
  init(_ verb: String) { self.verb = verb }
  func show(_ bytes: UInt64, of total: UInt64? = nil) {
    guard isatty(STDERR_FILENO) == 1 else { return }
    printToStderr(
      "\r\u{1B}[K\(verb) \(ByteCount(bytes))" + (total.map { " of \(ByteCount($0))" } ?? ""), terminator: "")
  }
  func end() { if isatty(STDERR_FILENO) == 1 { printToStderr("\r\u{1B}[K", terminator: "") } }
}
