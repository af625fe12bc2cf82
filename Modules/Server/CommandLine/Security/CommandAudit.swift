import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// Writes the audit records of commands that access a cluster's data directly, bypassing the cluster's process.
struct CommandAudit {
  private let trail: AuditTrail
  private let caller = SystemInfo.describe(user: geteuid(), process: getpid())

  /// Opens the trail, or returns nil if `directory` is not a cluster directory or its trail cannot be opened.
  init?(in directory: String) {
    guard !directory.contains("://"), let file = try? ClusterFile.load(from: directory),
      let trail = try? AuditTrail(file, in: directory)
    else { return nil }
    self.trail = trail
  }
  /// Adds a record, and returns whether that was possible.
  @discardableResult
  func add(_ kind: String, _ text: String, error: String? = nil) -> Bool {
    trail.add(AuditRecord(kind, caller: caller, text, error: error))
    return trail.problem == nil
  }
}

/// A command that is recorded in the audit trail of the cluster whose backup it uses.
protocol AuditedCommand: ParsableCommand {
  var source: SourceOptions { get }
  /// The command without anything that may be confidential.
  var auditText: String { get }
}

extension AuditedCommand {
  mutating func runAudited() throws {
    let text = "borealis " + auditText
    let audit = CommandAudit(in: source.source)
    let isRecorded = audit?.add("request", text) ?? !Files.exists(ClusterFile.path(in: source.source))
    do { try run() } catch {
      // `borealis at` runs the user's SQL, so its error may quote confidential data and is not recorded.
      audit?.add("failed", text, error: self is AtCommand ? nil : "\(error)")
      throw error
    }
    if audit?.add("succeeded", text) == false || !isRecorded {
      printToStderr("warning: this command could not be recorded in the audit trail of \(source.source)")
    }
  }
}

extension RestoreCommand: AuditedCommand {
  var auditText: String {
    "restore to \(directory) at \(target.to)" + (options.key.map { " with the key \($0)" } ?? "")
  }
}
extension CloneCommand: AuditedCommand {
  var auditText: String { "clone to \(directory) at \(target.at)" + (options.key.map { " with the key \($0)" } ?? "") }
}
extension ExportCommand: AuditedCommand { var auditText: String { "export to \(directory) at \(to)" } }
extension AtCommand: AuditedCommand {
  var auditText: String { "at \(when)" + (exec.first.map { " with the program \($0)" } ?? "") }
}
extension BackupsCommand.Release: AuditedCommand { var auditText: String { "backups release \(hold)" } }
extension SnapshotCommand.Create: AuditedCommand { var auditText: String { "snapshot create \(name) at \(at)" } }
extension SnapshotCommand.Delete: AuditedCommand { var auditText: String { "snapshot delete \(name)" } }
extension SnapshotCommand.Copy: AuditedCommand {
  var auditText: String {
    // The text before an `@` is omitted, because a user may have put credentials into the URL.
    "snapshot copy \(name) to \(to.split(separator: "@").last ?? "")" + (key.map { " with the key \($0)" } ?? "")
  }
}
