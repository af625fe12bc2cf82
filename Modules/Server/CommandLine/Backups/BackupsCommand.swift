import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import Foundation

/// `borealis backups`.
struct BackupsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backups", abstract: "List and verify the contents of a backup.",
    discussion: """
      Examples:
        borealis backups /srv/orders
        borealis backups verify s3://bucket/orders --rehearse
      """,
    subcommands: [List.self, Verify.self, Release.self], defaultSubcommand: List.self)

  /// `borealis backups list`.
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List the restorable windows, snapshots and holds of a backup.")
    @OptionGroup var source: SourceOptions
    @Flag(help: "Print the result as a JSON object.") var json = false

    func run() throws {
      let history = try source.open(isCompleted: false).history
      let summary = try wait { try await history.summary() }
      guard !json else {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
        return print(String(decoding: try encoder.encode(summary), as: UTF8.self))
      }
      print(
        "backup \(summary.history) of \(printable(summary.cluster)) (\(printable(summary.engine))) in \(history.place.address), \(ByteCount(summary.bytes))"
      )
      for window in summary.windows {
        print("  restorable  \(utc(window.from.time)) to \(utc(window.to.time)), any commit")
      }
      if summary.windows.isEmpty { print("  no commit is restorable yet") }
      for pin in summary.snapshots { print("  snapshot    \(pin.name)   \(pin.point)") }
      for pin in summary.holds {
        print(
          "  hold        \(pin.name)   \(pin.point)   for \(printable(pin.owner))"
            + (pin.expires.map { ", until \(utc($0))" } ?? ""))
      }
    }
  }

  /// `borealis backups verify`.
  struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "verify",
      abstract: "Read a backup completely, and verify its checksums and the continuity of its log.")
    @OptionGroup var source: SourceOptions
    @Flag(help: "Also start a temporary cluster from the latest commit and run integrity_check or pg_amcheck on it.")
    var rehearse =
      false

    func run() throws {
      let opened = try source.open(isCompleted: false)
      let progress = Progress("checked")
      var problems = try wait { try await opened.history.verify(sources: [.ofAnyKind]) { progress.show($0, of: $1) } }
      progress.end()
      if rehearse, problems.isEmpty {
        let point = try opened.resolve(.latest)
        tell("starting a temporary cluster from \(point.described)")
        problems += try TemporaryClone.with(opened, at: point, readers: 0) { try $0.check() }
      }
      for problem in problems { print("PROBLEM \(printable(problem))") }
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
      let (history, hold) = (try source.open(isCompleted: false).history, hold)
      try wait { try await history.release(hold: hold, sources: [.ofAnyKind]) }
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
      let (moment, opened, name) = (try PointInTimeParser.point(at), try source.open(), name)
      let point = try opened.resolve(moment)
      try wait { try await opened.history.makeSnapshot(name, at: point, opened.places) }
      print("snapshot \(name): \(point.described)")
      if let file = opened.file, file.backupTo == nil {
        tell(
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
      commandName: "copy", abstract: "Copy a snapshot to another destination as a self-contained backup.")
    @OptionGroup var source: SourceOptions
    @Argument(help: "The name of the snapshot.") var name: String
    @Option(help: ArgumentHelp("The destination: a directory or s3://bucket/prefix.", valueName: "destination")) var to:
      String

    func run() throws {
      let (target, history, name) = (
        try BackupDestination(written: to), try source.open(isCompleted: false).history, name
      )
      let progress = Progress("copied")
      let copy = try wait {
        try await history.copySnapshot(name, to: target, sources: [.ofAnyKind]) { progress.show($0) }
      }
      progress.end()
      print("snapshot \(name) was copied to \(target.address) as backup \(copy.identifier)")
    }
  }
  /// `borealis snapshot delete`.
  struct Delete: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "delete", abstract: "Delete a snapshot.")
    @OptionGroup var source: SourceOptions
    @Argument(help: "The name of the snapshot.") var name: String

    func run() throws {
      let (history, name) = (try source.open(isCompleted: false).history, name)
      try wait { try await history.deleteSnapshot(name, sources: [.ofAnyKind]) }
      print("snapshot \(name) was deleted")
    }
  }
}

/// Shows on a terminal how far long work has come.
private struct Progress {
  private let verb: String
  init(_ verb: String) { self.verb = verb }
  func show(_ bytes: UInt64, of total: UInt64? = nil) {
    guard isatty(STDERR_FILENO) == 1 else { return }
    tell("\r\u{1B}[K\(verb) \(ByteCount(bytes))" + (total.map { " of \(ByteCount($0))" } ?? ""), terminator: "")
  }
  func end() { if isatty(STDERR_FILENO) == 1 { tell("\r\u{1B}[K", terminator: "") } }
}
