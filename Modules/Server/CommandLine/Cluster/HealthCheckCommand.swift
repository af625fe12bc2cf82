import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisLifecycle
import BorealisParsing
import BorealisService
import BorealisSystem
import Foundation

/// `borealis check`.
struct HealthCheckCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "check",
    abstract: "Check the durability, redundancy and backup of a cluster or a service, for monitoring.",
    discussion: """
      The exit code is 0 (OK), 1 (WARNING), 2 (CRITICAL) or 3 (UNKNOWN), as for a Nagios plugin. The first line of \
      the output is a summary, and each further line gives one reason. The command does not resume a paused cluster.

      With --compare-readers, the command also reads every table and its indexes on the writer and on each reader. It \
      takes a brief lock only to confirm a difference, or to compare rows that keep changing.

      Examples:
        borealis check /srv/orders
        borealis check /srv/orders --max-backup-age 1m --min-free 20GB --json
        borealis check /srv/staging --ignore backup-disabled
        borealis check /srv/orders --compare-readers
      """)
  @Argument(help: "The directory of a cluster, or that of a service for all its machines and clusters.") var directory:
    String
  @Option(help: ArgumentHelp("The maximum age of the latest restorable point. Default: 5m.", valueName: "duration"))
  var maxBackupAge: String?
  @Option(
    help: ArgumentHelp(
      "The maximum time since the cluster last verified its backup destination. Default: 15m.", valueName: "duration"))
  var maxVerificationAge: String?
  @Option(
    help: ArgumentHelp(
      "The maximum lag of a reader, a storage node or a secondary Region. Default: 30s.", valueName: "duration"))
  var maxLag: String?
  @Option(help: ArgumentHelp("The maximum age of an open transaction. Default: 6h.", valueName: "duration"))
  var maxTransactionAge: String?
  @Option(
    help: ArgumentHelp(
      "The minimum free space on each storage node's disk, such as 20GB or 5%. Default: 10%.", valueName: "size"))
  var minFree: String?
  @Option(help: ArgumentHelp("The minimum number of hosts of a multi-host cluster. Default: 2.", valueName: "count"))
  var minHosts: Int?
  @Flag(help: "Also compare the rows and indexes of every table on each reader with those on the writer.")
  var compareReaders = false
  @Option(
    help: ArgumentHelp(
      "How long to wait for the cluster. Default: 8s, and 1h for --compare-readers.", valueName: "duration"))
  var timeout: String?
  @Option(help: ArgumentHelp("A reason that does not affect the result. Can be repeated.", valueName: "reason"))
  var ignore: [String] = []
  @Flag(help: "Print the result as a JSON object.") var json = false

  /// The result, as `--json` prints it.
  private struct Report: Encodable {
    let result: HealthCheck.Severity
    let summary: String
    let findings: [HealthCheck.Finding]
    let ignored: [HealthCheck.Finding]
  }

  func run() throws {
    var (findings, ignorable, description) = ([HealthCheck.Finding](), Set<String>(), "")
    do throws(ControlError) {
      let (check, reasons) = (try limits(), try ignoredReasons())
      let timeout = try span(timeout, "timeout")
      let isService: Bool = ServiceCheck.isService(directory)
      let (found, summary) = isService ? inspectService(check, timeout) : inspectCluster(check, timeout)
      // Without a status, most rules were not checked, so `--ignore` cannot hide the first finding.
      (findings, description) = (found, summary ?? "")
      ignorable = summary == nil ? reasons.subtracting(found.prefix(1).map(\.reason)) : reasons
    } catch { findings = [HealthCheck.checkFailed.finding(error.description)] }
    let counted = findings.filter { !ignorable.contains($0.reason) }
    var reasons: [String] = []
    for finding in counted where !reasons.contains(finding.reason) { reasons.append(finding.reason) }
    let report = Report(
      result: counted.map(\.severity).max() ?? .ok,
      summary: reasons.isEmpty ? description : reasons.joined(separator: ", "), findings: counted,
      ignored: findings.filter { ignorable.contains($0.reason) })
    try show(report)
    if report.result != .ok { throw ExitCode(report.result.exitCode) }
  }

  /// The findings, and a summary of what was checked, which is nil if there was no status to check.
  private typealias Inspection = (findings: [HealthCheck.Finding], summary: String?)

  private func inspectCluster(_ check: HealthCheck, _ timeout: Duration?) -> Inspection {
    let probe = HealthProbe(directory: directory, timeout: timeout ?? .seconds(8))
    switch probe.observe() {
    case .observed(let seen):
      var findings: [HealthCheck.Finding] = check.findings(in: seen)
      if compareReaders {
        findings += ReaderComparison.findings(in: directory, seen.status, timeout: timeout ?? .seconds(3600))
      }
      return (findings.sorted { $0.severity > $1.severity }, describe(seen))
    case .failed(let finding):
      return ([finding] + (finding.reason == HealthCheck.notRunning.reason ? probe.findingsInBackup() : []), nil)
    }
  }
  private func inspectService(_ check: HealthCheck, _ timeout: Duration?) -> Inspection {
    var report = ServiceCheck.run(in: directory, limits: check, timeout: timeout ?? .seconds(8))
    if compareReaders {
      ServiceCheck.compareReaders(in: directory, adding: &report, timeout: timeout ?? .seconds(3600))
    }
    return (report.findings, report.summary)
  }

  private func show(_ report: Report) throws {
    guard !json else {
      return print(try JSONText.checked(report))
    }
    let lines =
      ["\(report.result.rawValue.uppercased()): \(report.summary)"]
      + report.findings.map { "\($0.severity.rawValue) \($0.reason): \($0.message)" }
      + report.ignored.map { "ignored \($0.reason): \($0.message)" }
    // Nagios takes everything after a vertical bar for performance data.
    for line in lines { print(printable(String(line.map { $0 == "|" ? "/" : $0.isNewline ? " " : $0 }))) }
  }

  /// Summarizes what was checked, for a result without findings.
  private func describe(_ seen: HealthCheck.Observation) -> String {
    let status = seen.status
    let isPaused = status.instances.contains { $0.state == .paused }
    var parts = ["cluster \(status.identifier) is \(isPaused ? "paused" : "running")"]
    if let copies = status.redundancy { parts.append("\(copies.availableCopies) of \(copies.requiredCopies) copies") }
    if let full = status.redundancy?.fullCopiesSummary { parts.append(full) }
    if let hosts = status.processes?.count(where: { $0.kind == "host" }), hosts > 0 {
      parts.append("\(hosts) host\(hosts == 1 ? "" : "s")")
    }
    if compareReaders {
      let readers = ReaderComparison.readers(among: status.instances).count
      parts.append("\(readers) reader\(readers == 1 ? "" : "s") compared")
    }
    if let regions = seen.global?.regions.count { parts.append("\(regions) Region\(regions == 1 ? "" : "s")") }
    if let latest = status.backup?.latest { parts.append("restorable to \(utc(latest))") }
    let supported: Int = (status.processes ?? []).map(\.highestFormatLevel).reduce(FormatLevel.supported, min)
    if !isPaused, status.release == ProcessStatus.currentRelease, supported == FormatLevel.supported,
      status.formatLevel ?? supported < supported, !ControlClient.isManaged(directory)
    {
      parts.append(RollingUpgrade.adviceToFinish(in: directory))
    }
    return parts.joined(separator: "; ")
  }

  // MARK: Options

  private func limits() throws(ControlError) -> HealthCheck {
    var check = HealthCheck()
    if let limit = try span(maxBackupAge, "max-backup-age") { check.maxBackupAge = limit }
    if let limit = try span(maxVerificationAge, "max-verification-age") { check.maxVerificationAge = limit }
    if let limit = try span(maxLag, "max-lag") { check.maxLag = limit }
    check.maxTransactionAge = try span(maxTransactionAge, "max-transaction-age")
    if let minHosts { check.minHosts = minHosts }
    guard let minFree else { return check }
    if minFree.last == "%", let percent = Double(minFree.dropLast().trimmingCharacters(in: .whitespaces)),
      (0...100).contains(percent)
    {
      check.minFreeSpace = .percent(percent)
    } else if let bytes = SizeParser.bytes(minFree) {
      check.minFreeSpace = .bytes(bytes)
    } else {
      throw ControlError(
        "invalid value '\(minFree)' for --min-free: specify a size such as 20GB, or a share such as 5%")
    }
    return check
  }
  private func span(_ text: String?, _ option: String) throws(ControlError) -> Duration? {
    guard let text else { return nil }
    guard let span = DurationParser.duration(text, defaultUnit: .seconds(1)), span > .zero else {
      throw ControlError("invalid value '\(text)' for --\(option): specify a duration above 0, such as 90s or 10min")
    }
    return span
  }
  private func ignoredReasons() throws(ControlError) -> Set<String> {
    let names = ignore.flatMap { $0.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) } }
    let known = (HealthCheck.rules + HealthCheck.serviceRules + [HealthCheck.readerNotCompared]).map(\.reason)
    if let unknown = names.first(where: { !known.contains($0) }) {
      throw ControlError("invalid value '\(unknown)' for --ignore: specify one of \(known.joined(separator: ", "))")
    }
    return Set(names)
  }
}
