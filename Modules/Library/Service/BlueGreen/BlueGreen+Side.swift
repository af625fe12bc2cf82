import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

extension BlueGreen {
  /// One running cluster of a blue/green deployment, which is locked against other blue/green commands until `deinit`.
  final class Side {
    let directory: String
    private(set) var file: ClusterFile
    let engine: ServerEngine
    private(set) var server: BlueGreenServer
    /// Whether the cluster runs on other machines, which have its secrets.
    let isRemote: Bool
    private let lock: Int32

    /// `authority` is the CA certificate of a service on several machines, whose clusters run outside `directory`.
    init(_ directory: String, isManaged: Bool = false, authority: String? = nil) throws {
      let file = try ClusterFile.existing(in: directory)
      try file.require(.blueGreen)
      guard isManaged || !ManagedNetwork.exists(in: directory) && file.program == nil && file.backend == nil,
        let engine = try ServerEngine(file, in: directory), let postgreSQL = engine.engine as? PostgreSQLEngine
      else {
        throw ControlError(
          "a blue/green deployment needs a cluster that `borealis up` runs on local files; upgrade others in place, "
            + "with `borealis upgrade --engine-version`, or use `aws rds create-blue-green-deployment`")
      }
      server = try BlueGreenServer(
        authority.map { try Self.remoteClient(of: directory, authority: $0) }
          ?? AdminClient(postgreSQL, cluster: file.identifier, at: Self.writerAddress(in: directory)))
      isRemote = authority != nil
      self.directory = directory
      self.file = file
      self.engine = engine
      lock = open(directory + "/blue-green.lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
      guard lock >= 0, flock(lock, LOCK_EX | LOCK_NB) == 0 else {
        throw ControlError("another `borealis blue-green` command is using \(directory); wait for it to finish")
      }
    }
    deinit { Files.closeLocked(lock) }

    private static func remoteClient(of directory: String, authority: String) throws -> AdminClient {
      let login: [String: String] = try ControlClient(directory: directory).perform(ManagedOperation.login)
      guard let address = EngineAddress(reported: login["address"]), let password = login["password"] else {
        throw ControlError("the cluster has sent an unexpected reply")
      }
      return AdminClient(at: address, password: password, authority: authority)
    }
    private static func writerAddress(in directory: String) throws -> EngineAddress {
      // This statement resumes the cluster if it is paused, and waits until any failover in progress has ended.
      _ = try ControlExecutor(directory: directory, endpoint: "cluster").run("SELECT 1") { _ in }
      let writer = try instances(in: directory).first(where: \.isWriter)
      guard let address = EngineAddress(reported: writer?.address) else {
        throw ControlError("the cluster in \(directory) has no writer; try again")
      }
      return address
    }
    private static func instances(in directory: String) throws -> [ClusterStatus.Instance] {
      try status(in: directory)?.instances ?? []
    }
    private static func status(in directory: String) throws -> ClusterStatus? {
      var status: ClusterStatus?
      try ControlClient(directory: directory).ask(ControlRequest(.status)) { reply in
        if case .status(let found) = reply { status = found }
      }
      return status
    }
    /// Describes the copy of the cluster's pages from a backup, or returns nil if none is in progress or stalled.
    func unfinishedCopy() throws -> String? {
      guard let backup = try Self.status(in: directory)?.backup, let origin = backup.origin,
        backup.copiedBytes != nil || backup.trouble != nil
      else { return nil }
      return "has not copied all pages from \(origin)" + (backup.trouble.map { " (\($0))" } ?? "")
    }
    /// Returns the changes that wait for a restart of an instance.
    func pendingChanges() throws -> Set<String> {
      Set(try Self.instances(in: directory).flatMap { $0.pendingRestart ?? [] })
    }
    /// Reads `cluster.json` again, which other commands may have changed.
    func reload() throws { file = try ClusterFile.load(from: directory) ?? file }
    /// Sets the parameter that allows the scheduled jobs, which takes effect at the writer's next start.
    func requestJobs(_ areOn: Bool) throws {
      try reload()
      guard ScheduledJobs.areOff(file.engineParameters[ScheduledJobs.parameter]) == areOn else { return }
      try perform(ParameterReport.operation(changing: [ScheduledJobs.parameter: areOn ? nil : "off"]))
    }
    /// Starts or stops the scheduled jobs, for which it restarts the writer unless they are in that state.
    func setJobs(_ areOn: Bool) throws {
      try requestJobs(areOn)
      guard try ScheduledJobs.areOff(server.client.setting(ScheduledJobs.parameter)) == areOn else { return }
      guard let writer = try Self.instances(in: directory).first(where: \.isWriter),
        let postgreSQL = engine.engine as? PostgreSQLEngine
      else { throw ControlError("the cluster in \(directory) has no writer; try again") }
      try perform(.reboot(writer.identifier))
      server = try BlueGreenServer(
        AdminClient(postgreSQL, cluster: file.identifier, at: Self.writerAddress(in: directory)))
    }
    var secrets: ServerSecrets { engine.engine.secrets(of: file.identifier) }

    @discardableResult
    func perform(_ operation: ManagementOperation, onProgress: (String) -> Void = { _ in }) throws -> [String: String] {
      try ControlClient(directory: directory).perform(operation, onProgress: onProgress)
    }
  }
}
