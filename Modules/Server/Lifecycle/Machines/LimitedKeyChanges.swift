import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

// `borealis access-key add` and `remove`. On several machines, the leader changes its file and stores it with the
// catalog. It authenticates all requests itself, and the machines need their copies only to check login tokens.
extension LimitedKeyFile.Change {
  /// Makes the change in a service, and returns whether all machines that respond have it; blocks.
  ///
  /// `caller` describes the operator for the audit trail.
  package func perform(inServiceAt directory: String, caller: String) throws -> Bool {
    guard let leader = try LeaderClient(directory: directory) else {
      try store(in: directory, caller: caller, audit: AuditTrail(ofServiceIn: directory)) {}
      return true
    }
    // An obsolete leader would drop the file.
    if case .add = self, let process = try leader.status().obsoleteProcesses.first {
      throw ControlError("no key was added, because \(process)")
    }
    guard case .done = try leader.ask(.change(.changeLimitedKeys(self, caller: caller))) else {
      throw ControlError("the service has no leader that is ready, so nothing was changed; try again")
    }
    return waitUntil(seconds: 15) {
      if case .done? = try? leader.ask(.change(.awaitFiles)) { return true }
      return false
    }
  }

  /// Changes the file and calls `publish`, and restores the file if that throws; blocks.
  fileprivate func store(in directory: String, caller: String, audit: AuditTrail, publish: () throws -> Void) throws {
    let path: String = "\(directory)/\(LimitedKeyFile.name)"
    let lock: Int32 = open(path + ".lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard lock >= 0 else {
      throw ControlError("cannot write to \(directory): \(Files.reason()); run this as the user that runs the service")
    }
    defer { Files.closeLocked(lock) }
    guard flock(lock, LOCK_EX) == 0 else { throw ControlError("cannot lock \(path): \(Files.reason())") }
    let old: LimitedKeyFile = try LimitedKeyFile.load(from: directory)
    var new: LimitedKeyFile = old
    try new.apply(self)
    try Files.write(new.text, to: path, mode: 0o600)
    do { try publish() } catch {
      try Files.write(old.text, to: path, mode: 0o600)
      throw error
    }
    audit.add(AuditRecord("succeeded", caller: caller, auditText, error: nil))
  }
  private var auditText: String {
    switch self {
    case .remove(let name): "borealis access-key remove \(name)"
    case .add(let key):
      "borealis access-key add \(key.name) with the ID \(key.id), the role \(key.role.rawValue), the clusters "
        + "\(key.patterns) and the database users \(key.databaseUsers)"
    }
  }
}

extension FleetDriver {
  func changeLimitedKeys(_ change: LimitedKeyFile.Change, caller: String) throws -> [String] {
    try change.store(in: fleet.directory, caller: caller, audit: supervisor.audit) { try fleet.publish() }
    return []
  }
  /// Whether all machines that respond have the files of the current replica.
  var areFilesInEffect: Bool {
    let isOrdered: Bool = fleet.state.withLock { $0.orderedVersion?.hasPrefix($0.replica?.version ?? "") == true }
    return isOrdered && areOrdersInEffect
  }
}
