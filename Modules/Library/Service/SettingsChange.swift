import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// The outcome of a change of a cluster's settings.
///
/// Its lists also contain changed parameters of the database server, under names such as `parameters.work_mem`.
public struct SettingsChange: Sendable, Equatable {
  /// The changed settings that are already in effect.
  public private(set) var applied: [String] = []
  /// The changed settings that are not in effect yet.
  ///
  /// A setting takes effect when the cluster's process next starts, and a parameter when the instances restart.
  public private(set) var pendingRestart: [String] = []

  /// Changes the settings of a running or stopped cluster; blocks.
  ///
  /// - Parameters:
  ///   - directory: The cluster's directory.
  ///   - named: The settings to store even if they are unchanged here, because other hosts may have other values.
  ///   - edit: Changes the settings.
  @discardableResult
  package init(
    in directory: String, naming named: [String] = [], _ edit: (inout ClusterFile) throws -> Void
  ) throws {
    let old = try ClusterFile.existing(in: directory)
    var new = old
    try edit(&new)
    if new.auditSQL != old.auditSQL { try new.engineKind.setStatementAudit(new.auditSQL == true, in: &new) }
    let values = new.values
    let names = Set(new.changedNames(from: old) + named.compactMap(Self.valueName)).sorted()
    if new.iamCredentials != old.iamCredentials, let path = new.iamCredentials, path.hasPrefix("/") {
      if let problem = AccessKeys(path: path).problem { throw ControlError(problem) }
    }
    guard ControlClient.isRunning(directory) else {
      try Self.save(new, replacing: old, in: directory)
      pendingRestart = names
      return
    }
    guard old.backupSpool != true || new.backupTo == old.backupTo && new.backupSpool == true else {
      throw ControlError("the backup settings cannot change while commits enter the spool; stop the cluster first")
    }
    let arguments = Dictionary(names.map { ($0, values[$0] ?? "null") }) { $1 }
    let request = ManagedOperation.set(arguments)
    let pending = listed(try ControlClient(directory: directory).perform(request)["pending"] ?? "")
    pendingRestart = try names.filter { name in
      try ClusterSetting.named(name).effect == .restart && new.changedNames(from: old).contains(name)
        || pending.contains(name.replacing("localParameters.", with: "parameters."))
    }
    applied = try names.filter { try !pendingRestart.contains($0) && ClusterSetting.named($0).effect == .live }
  }
  /// Changes settings that are given as texts, as `borealis set` does; blocks.
  package init(in directory: String, assigning texts: [(name: String, text: String)]) throws {
    try self.init(in: directory, naming: texts.map(\.name)) { file in
      for (name, text) in texts { try file.assign(name, text) }
    }
  }
  /// Returns the key in `ClusterFile.values` for a setting's name, or nil if it names a whole table of parameters.
  private static func valueName(_ written: String) -> String? {
    // The error can be ignored, because the `edit` closure of the initializer has already thrown for an unknown name.
    guard let name = try? ClusterSetting.named(written).name else { return nil }
    guard name.lowercased().hasSuffix("parameters") else { return name }
    return written.contains(".") ? name + written.drop { $0 != "." }.lowercased() : nil
  }
  private static func save(_ new: ClusterFile, replacing old: ClusterFile, in directory: String) throws {
    guard new != old else { return }
    try ClusterDirectory.prepare(directory)
    try new.checkChange(from: old, in: directory)
    // New parameter values are tested by starting a temporary server. A change that only removes parameters is not
    // tested, so that a user can always remove the values that keep the cluster from starting.
    if new.parameters?.contains(where: { old.parameters?[$0.key] != $0.value }) == true
      || new.localParameters?.contains(where: { old.localParameters?[$0.key] != $0.value }) == true
    {
      let shared = (new.parameters ?? [:]).filter { old.parameters?[$0.key] != $0.value }
      do {
        let parameters = new.engineParameters.merging(shared) { $1 }
        try ServerEngine(new, in: directory)?.engine.check(parameters: parameters, of: new.identifier)
      } catch { throw ControlError("\(error). No parameter was changed") }
    }
    _ = try new.save(in: directory, since: old)
    let values = new.values
    let arguments = Dictionary(new.changedNames(from: old).map { ($0, values[$0] ?? "null") }) { $1 }
    let text = ManagementAudit.text(
      of: .operation(ManagementOperation(SettingsService.operationName, arguments: arguments)))
    let caller = SystemInfo.describe(user: geteuid(), process: getpid())
    try AuditTrail(new, in: directory).add(AuditRecord("request", caller: caller, "borealis \(text ?? "")"))
  }
}
