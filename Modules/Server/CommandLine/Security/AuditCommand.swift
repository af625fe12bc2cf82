import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import BorealisSystem
import Foundation

/// `borealis audit`.
struct AuditCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "audit", abstract: "Show or verify the audit trail of a cluster or of `borealis serve`.",
    discussion: """
      The trail has every management request that changed something or was refused, and with --audit-sql also \
      statements. It is stored in the backup destination, where a backtrack cannot undo it.

      Examples:
        borealis audit /srv/shop --since '2 hours ago'
        borealis audit /srv/shop --verify
      """)
  @Argument(help: "The directory of a cluster or of a service, or a backup destination.") var source: String
  @Option(help: ArgumentHelp("The time of the first record, such as 14:03 or '2 hours ago'.", valueName: "when"))
  var since = "1 day ago"
  @Flag(help: "Read the whole trail, and check that no record was removed or changed.") var verify = false
  @Flag(help: "Print each record as a JSON object on a line of its own.") var json = false
  @Option(help: ArgumentHelp("The cluster, if a destination has the trails of several.", valueName: "name"))
  var name: String?
  @OptionGroup var keys: SourceKeyOptions

  func run() async throws {
    let trail = try await open()
    // The trail is read from the backup destination, so the records that are still local are stored there first.
    do {
      try await onThread(throwing: { [source] in try IdentityGuard(source).check(.backup) })
      try await trail.ship()
    } catch {
      guard !verify else { throw ControlError("the latest records are not in the destination: \(error)") }
      printToStderr("warning: the latest records are not in the destination, and are not shown: \(error)")
    }
    if verify { return try await check(trail) }
    guard case .time(let time) = try PointInTimeParser.point(since).absolute else {
      throw ValidationError("--since must be a time, such as 14:03 or '2 hours ago'")
    }
    var isComplete = true
    let records = try await trail.records(since: time) { problem in
      printToStderr("warning: \(printable(problem))")
      isComplete = false
    }
    if records.isEmpty { printToStderr("There are no records since \(utc(time)).") }
    for record in records {
      let fields = [utc(record.time), record.kind, record.caller, record.text] + [record.error].compactMap(\.self)
      print(json ? StoredJSON.encode(record) : printable(fields.joined(separator: " | ").replacing("\n", with: " ")))
    }
    guard isComplete else { throw ExitCode.failure }
  }
  private func open() async throws -> AuditTrail {
    if !source.contains("://") {
      if var file = try ClusterFile.load(from: source) {
        file.setKey(file.key, reading: try keys.names())
        try file.checkKey(in: source)
        return try AuditTrail(file, in: source)
      }
      if Files.exists(source + "/catalog.json") { return try AuditTrail(ofServiceIn: source) }
    }
    let place = try BackupDestination(written: source)
    let all = try await AuditTrail.clusters(in: place)
    guard let found = all.first(where: { $0 == name || name == nil && all.count == 1 }) else {
      throw ControlError(
        all.isEmpty
          ? "\(source) contains neither a cluster, nor a service, nor an audit trail; check the path"
          : "\(source) has the audit trails of \(printable(all.joined(separator: ", "))); choose one with --name")
    }
    return try AuditTrail.stored(in: place, cluster: found, keys: try keys.names())
  }
  private func check(_ trail: AuditTrail) async throws {
    let progress = ByteProgress("checked")
    let result = try await trail.verify { progress.show($0) }
    progress.end()
    for problem in result.problems { print("PROBLEM \(printable(problem))") }
    guard result.problems.isEmpty else { throw ExitCode.failure }
    print("The audit trail is intact; it has \(result.records) record\(result.records == 1 ? "" : "s").")
    guard result.otherChains > 0 else { return }
    print(
      "Records that are missing at the end of a chain are noticed only in the directory that writes it, which for "
        + "\(result.otherChains) of the chains is another one.")
  }
}
