import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisMount
import BorealisSQLShell
import BorealisSystem
import Foundation

/// A clone in a temporary directory that runs for one command, to query the past or to rehearse a restore.
///
/// Whatever its parameters are, it runs no scheduled job, archives no WAL and replicates from no outside server.
package struct TemporaryClone {
  private static let (prefix, lockSuffix): (String, String) = ("borealis-past-", ".lock")

  package let directory: String

  /// Calls `body` while the clone runs, and removes the clone afterwards; `given` replaces the temporary directory.
  package static func with<T>(
    _ source: BackupSource, at point: ArchivedPoint, readers: Int, program path: String = ToolProgram.path,
    in given: String? = nil, adjusting adjust: (inout ClusterFile) throws -> Void = { _ in },
    _ body: (TemporaryClone) throws -> T
  ) throws -> T {
    let parent: String = FileManager.default.temporaryDirectory.path
    removeAbandoned(in: parent)
    let directory: String = given ?? "\(parent)/\(prefix)\(UUID().uuidString.prefix(8))"
    let lock: Int32? = given == nil ? Self.lock(directory, creates: true) : nil
    defer { if let lock { unlock(directory, lock) } }
    var file = ClusterFile(identifier: "past", readers: readers, size: InstanceClass.localSmall.name)
    file.replication = "single"
    file.backupTo = ClusterFile.noBackup
    file.localCache = "off"
    (file.engine, file.key) = (try source.manifest().engine, try source.inheritedKey())
    if let definition = try source.definition() { file.adoptServerSettings(of: definition) }
    try adjust(&file)
    file.disableActionsOfOriginal()
    // The clone places a hold on its commit in the source's backup. The hold expires after a day, in case this process
    // is killed or cannot release it.
    let expires = SystemClock.wallClock + Duration.days(1).nanoseconds
    defer { Files.removeAll(directory) }
    let origin = try source.makeCluster(file, in: directory, at: point, isCopied: false, expires: expires).origin
    defer { source.release(hold: origin.hold, warnsOnFailure: false) }
    var program = Program(
      path: path, arguments: ["up", directory],
      environment: ProcessInfo.processInfo.environment.filter { $0.key != ResourceGroup.variable }.map { "\($0)=\($1)" }
    )
    program.signalAtDeath = SIGTERM
    let lastLines = Guarded<[String]>([])
    let up = try ChildProcess(program, failing: SystemError.self) { line in
      lastLines.withLock { $0 = $0.suffix(19) + [line] }
    }
    defer {
      up.signal(SIGTERM)
      // The clone's process must exit and unmount its volume before the directory is removed.
      while up.waitForEnd(milliseconds: 1000) == nil {}
    }
    while (try? ControlClient(directory: directory)) == nil {
      try source.checkCancellation()
      guard up.waitForEnd(milliseconds: 10) == nil else {
        throw ControlError(
          "could not start a temporary cluster from the backup:\n" + lastLines.withLock { $0.joined(separator: "\n") }
            + "\nIf the log names a server parameter, override it with --parameter NAME=VALUE. If it names a "
            + "library or a version, install that on this machine. `borealis backups verify` finds damaged objects.")
      }
    }
    return try body(TemporaryClone(directory: directory))
  }

  /// Locks the file beside a temporary directory, which shows whether the command that uses the directory still runs.
  private static func lock(_ directory: String, creates: Bool) -> Int32? {
    let flags: Int32 = O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | (creates ? O_CREAT | O_EXCL : 0)
    let file: Int32 = open(directory + lockSuffix, flags, 0o600)
    guard file >= 0 else { return nil }
    if flock(file, LOCK_EX | LOCK_NB) == 0 { return file }
    close(file)
    return nil
  }
  private static func unlock(_ directory: String, _ lock: Int32) {
    if !Files.exists(directory) { unlink(directory + lockSuffix) }
    Files.closeLocked(lock)
  }
  /// Removes the directories of this user's commands that were killed, unless their clones are still stopping.
  private static func removeAbandoned(in parent: String) {
    for name in Files.names(in: parent) where name.hasPrefix(prefix) && name.hasSuffix(lockSuffix) {
      let directory: String = "\(parent)/\(name.dropLast(lockSuffix.count))"
      guard Files.owner(of: directory + lockSuffix) == geteuid(), let lock = Self.lock(directory, creates: false) else {
        continue
      }
      defer { unlock(directory, lock) }
      guard Files.owner(of: directory) == geteuid() else { continue }
      if case .held = ClusterLease.state(of: directory) { continue }
      if FUSEMounter.removeDeadMounts(below: directory).failures.isEmpty { Files.removeAll(directory) }
    }
  }

  /// Returns the problems that the engine's own check finds.
  package func check() throws -> [String] {
    guard let file = try ClusterFile.load(from: directory), let server = try ServerEngine(file, in: directory) else {
      var found: [String] = []
      _ = try ControlExecutor(directory: directory, endpoint: "cluster").run("PRAGMA integrity_check") { part in
        if case .row(let values) = part, case .text(let text)? = values.first, text != "ok" { found.append(text) }
      }
      return found
    }
    var address: EngineAddress?
    try ControlClient(directory: directory).ask(ControlRequest(.status)) { reply in
      if case .status(let status) = reply { address = EngineAddress(reported: status.instances.first?.address) }
    }
    guard let address else { throw ControlError("the temporary cluster has no running instance; try again") }
    return try server.integrityProblems(at: address)
  }
}
