import ArgumentParser
import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisDatabaseServer
import BorealisService
import BorealisSystem
import Foundation

/// `borealis export`.
struct ExportCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "export", abstract: "Write a backup as a plain data directory, or as a SQLite file.",
    discussion: """
      The result has been recovered and shut down cleanly, and an unmodified server starts it without Borealis. The \
      command needs a server of the cluster's version on this machine. It does not affect the cluster, and it never \
      overwrites a file.

      Examples:
        borealis export /srv/orders /srv/plain
        borealis export s3://bucket/orders /srv/plain --to snapshot:before-upgrade
      """)
  @OptionGroup var source: SourceOptions
  @Argument(help: "The data directory to create. It must be empty or not exist.") var directory: String
  @Option(help: ArgumentHelp("The point in time: \(PointInTimeParser.forms).", valueName: "when"))
  var to: String = "latest"
  @OptionGroup var parameters: ParameterOptions

  func run() throws {
    let moment: PointInTime = try PointInTime.echoing(to)
    try ExportTarget.check(directory)
    var opened: BackupSource = try source.open(for: moment)
    let point: ArchivedPoint = try opened.resolve(moment)
    let assurance: String? = moment == .latest ? try opened.describeLatest(point) : nil
    let kind: EngineKind = try EngineKind.named(opened.manifest().engine)
    guard kind.isServer || parameters.parameter.isEmpty else {
      throw ControlError("--parameter applies only to \(EngineKind.serverTitles); omit it")
    }
    var overrides: [String: String] = [:]
    for text in parameters.parameter {
      overrides[text.prefix { $0 != "=" }.lowercased()] = String(text.drop { $0 != "=" }.dropFirst())
    }
    SignalTrap.install()
    opened.checkCancellation = { try SignalTrap.check() }
    let target: ExportTarget = try ExportTarget(directory)
    printToStderr("exporting \(point.described)")
    let outcome: ExportJob.Outcome
    do { outcome = try opened.export(point, to: target, overrides: overrides, onProgress: Self.makeReporter()) } catch {
      ByteProgress("copied").end()
      if error is ExitCode { printToStderr("the export was interrupted, and \(target.path) was not created") }
      throw error
    }
    print("exported \(point.described) to \(target.path)" + (kind.isServer ? "" : SQLiteEngine().path))
    for sentence in [assurance].compactMap(\.self) + outcome.notes { print(printable(sentence)) }
    guard let (start, connect) = outcome.commands else { return }
    let user: [String] = outcome.owner.map { ["runuser", "-u", $0.name, "--"] } ?? []
    print("Start the server:  " + (user + start).map { ShellWord.quoted($0) }.joined(separator: " "))
    print("Administer it:     " + connect.map { ShellWord.quoted($0) }.joined(separator: " "))
  }

  /// Returns a function that shows the progress, which is a line every ten seconds if the output is no terminal.
  private static func makeReporter() -> (ExportJob.Progress) -> Void {
    let (line, isTerminal): (ByteProgress, Bool) = (ByteProgress("copied"), isatty(STDERR_FILENO) == 1)
    var shownAt: ContinuousClock.Instant = .now
    return { progress in
      switch progress {
      case .step(let text):
        line.end()
        printToStderr(text)
      case .copied(let bytes, let total):
        guard ContinuousClock.now - shownAt >= .milliseconds(isTerminal ? 200 : 10_000) else { return }
        shownAt = .now
        line.show(bytes, of: total)
        if !isTerminal { printToStderr("copied \(ByteCount(bytes)) of \(ByteCount(total))") }
      }
    }
  }
}
