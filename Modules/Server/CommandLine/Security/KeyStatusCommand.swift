import ArgumentParser
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisParsing
import BorealisService

/// `borealis key status`.
struct KeyStatusCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "List what in a service still needs a former key or key version.",
    discussion: """
      The service reads the data keys of its catalog, audit trail, clusters, machines, backups and snapshots, and \
      rewraps those that it can. Whatever it cannot read counts as needing every former key. The exit code is 0 only \
      if all former keys and versions may be discarded.
      """)
  private static let unknownCopies: String = """
    The service does not know of these copies, which keep needing the key that they were made with:
      Copies of its directory, of a disk or of a backup destination, including old object versions in a bucket.
      The disks of removed machines, and replaced disks.
      Snapshots and clusters that commands such as `borealis restore` and `borealis clone` have created elsewhere.
      The catalog and the audit trail in a former --backup-to.
      Whatever other services and clusters have encrypted with the same key.
    """

  @Argument(help: "The directory of the running service, or of one of its machines.") var directory: String
  @Option(help: ArgumentHelp("How long to wait for the answer.", valueName: "duration")) var timeout: String = "30min"
  @Flag(help: "Print the result as a JSON object.") var json: Bool = false

  func run() throws {
    guard let limit = DurationParser.duration(timeout), limit > .zero else {
      throw ValidationError("--timeout must be a duration above 0, such as 90s or 10min")
    }
    guard ServiceCheck.isService(directory) else {
      throw ControlError("\(directory) is not the directory of a service; for a cluster, use `borealis key check`")
    }
    let report: KeyReport = try KeyReport(ofServiceIn: directory, timeout: min(limit, .seconds(7 * 86_400)))
    if json {
      print(StoredJSON.encode(report))
    } else {
      for line in Self.lines(of: report) { print(printable(line)) }
      print(Self.unknownCopies)
    }
    if !report.isComplete { throw ExitCode(1) }
  }

  private static func lines(of report: KeyReport) -> [String] {
    var lines: [String] = report.keys.map { "\($0.key): \(verdict(on: $0))" }
    for need in report.needs {
      let key: String? = need.key.map { key in need.version.map { "version \($0) of \(key)" } ?? key }
      lines.append("\(key.map { "Needs \($0)" } ?? "Not examined"): \(need.item): \(need.reason)")
    }
    return lines
  }
  private static func verdict(on key: KeyReport.Key) -> String {
    let problem: String = key.problem.map { "; \($0)" } ?? ""
    guard !key.names.isEmpty else {
      return (key.mayBeDiscarded ? "former, may be discarded" : "former, keep it") + problem
    }
    let usage: String = "in use as \(key.names.joined(separator: ", "))"
    guard let newest = key.newestVersion else { return usage + problem }
    guard let oldest = key.oldestNeededVersion, oldest > 1 else {
      return "\(usage) at version \(newest), keep all versions"
    }
    return "\(usage) at version \(newest), the versions before \(oldest) may be discarded"
  }
}
