import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisService
import Foundation

/// The options that describe a new cluster; for an existing one, `cluster.json` applies.
struct FirstStartOptions: ParsableArguments {
  @Option(help: "The name of the cluster. Default: demo.") var name: String?
  @Option(help: "The database engine: \(EngineKind.names). Default: sqlite.") var engine: String?
  @Option(
    help: ArgumentHelp(
      "The major version of PostgreSQL. Default: the newest one that is installed.", valueName: "version"))
  var engineVersion: Int?
  @Option(help: "The number of readers, from 0 to 15. Default: 1.") var readers: Int?
  @Option(
    help: """
      The port of the cluster (writer) endpoint; the reader endpoint uses the next port (not for SQLite). Default: \
      any free ports.
      """)
  var port: UInt16?
  @Option(
    name: .customLong("class"),
    help:
      """
      The instance class, such as db.r6g.large, or a serverless capacity range such as 'serverless 0.5-16'. \
      Default: \(InstanceClass.localSmall.name).
      """
  )
  var size: String?
  @Option(
    help: """
      The replication policy: \(PluginRegistry.policies.map(\.name).joined(separator: ", ")). Default: \
      full-and-tail, or single with --storage, or majority with --zone-pools.
      """)
  var replication: String?
  @Option(help: "The number of spare storage nodes, which replace failed nodes. Default: 0.") var spares: Int?
  @Option(
    help: ArgumentHelp(
      """
      Store the volume in Ceph, at rados:POOL or rados:POOL/NAME, so that another machine can take over the \
      cluster. Default: the cluster directory.
      """,
      valueName: "location"))
  var storage: String?
  @Option(
    help: ArgumentHelp(
      """
      A comma-separated list of unreplicated Ceph pools, one for each zone, so that commits do not wait for an \
      unresponsive disk. Requires --storage.
      """,
      valueName: "pools"))
  var zonePools: String?
  @OptionGroup var machines: NodesOptions

  /// Returns the shared storage that the options request, if any.
  func address() throws(ControlError) -> StorageAddress? {
    guard let storage else { return nil }
    return try StorageAddress(
      storage, zonePools: zonePools?.split(separator: ",", omittingEmptySubsequences: false).map(String.init) ?? [])
  }

  func validate() throws {
    if zonePools != nil, storage == nil { throw ValidationError("--zone-pools requires --storage rados:POOL") }
    if machines.nodes != nil, storage != nil {
      throw ValidationError("--nodes and --storage cannot be combined; specify only one of them")
    }
    if port == UInt16.max {
      throw ValidationError("--port must be at most 65534, because the reader endpoint uses the next port")
    }
  }

  /// Returns the `cluster.json` of an existing cluster, or builds one from the options for a new cluster.
  ///
  /// - Parameter defaultReaders: The number of readers of a new cluster without `--readers`.
  func cluster(in directory: String, defaultReaders: Int = 1) throws(ControlError) -> ClusterFile {
    let known = try ClusterFile.load(from: directory)
    // An existing `cluster.json` takes precedence over the options if the cluster's first start has completed
    // (`isBegun` is no longer true), if the API service has written the file, or if a standby cluster has begun
    // its copy.
    if let known, known.isBegun != true || known.standbyOf != nil || ManagedNetwork.exists(in: directory) {
      try compare(with: known, in: directory)
      return known
    }
    if known == nil { try RestoreTarget.checkNoneIsUnfinished(in: directory) }
    let kind = try EngineKind.named(engine ?? EngineKind.standard.name)
    let present = EngineKind.all.filter {
      $0.isServer && FileManager.default.fileExists(atPath: $0.folder(in: directory))
    }
    if known == nil, let other = present.first, !present.contains(where: { $0.name == kind.name }) {
      throw ControlError(
        """
        \(directory) contains a \(other.title) cluster, but its cluster.json is missing; restore that file, or \
        specify --engine \(other.name) and the original --name, --replication and --spares
        """)
    }
    let readers = readers ?? defaultReaders
    guard readers >= 0 else { throw ControlError("--readers must be from 0 to 15, not \(readers)") }
    do { _ = try size.map(BuiltInScalers.capacity(named:)) } catch {
      throw ControlError("invalid value for --class: \(error)")
    }
    var file = ClusterFile(identifier: name ?? "demo", readers: readers, size: size ?? InstanceClass.localSmall.name)
    file.storage = try address()?.text ?? known?.storage
    // Migration: a directory whose first start was left incomplete by a release whose default policy was `aurora`. That
    // policy remains the default here. The check below would otherwise refuse to continue without `--replication`.
    if known?.replication == AuroraPolicy().name { file.replication = AuroraPolicy().name }
    file.replication =
      replication ?? (file.storage == nil ? file.replication : zonePools == nil ? "single" : "majority")
    file.spares = spares ?? 0
    (file.nodes, file.bundle, file.insecure) = (known?.nodes, known?.bundle, known?.insecure)
    (file.region, file.key) = (known?.region, known?.key)
    guard engineVersion == nil || kind.dialect == .postgresql else {
      throw ControlError("--engine-version applies only to PostgreSQL; omit it")
    }
    (file.engine, file.initialVersion) = (kind.name, engineVersion)
    file.isBegun = true
    if let port, port > 0 { file.ports = ["cluster": port, "reader": port + 1] }
    // A failed first start may already have created the volume, so the engine and the replication policy cannot change.
    if let known, (known.engine, known.replication) != (file.engine, file.replication) {
      throw ControlError(
        "the cluster in \(directory) was partly created with --engine \(known.engine) "
          + "--replication \(known.replication); specify the same options again, or remove the directory"
          + (known.storage.map { " and the data in \($0)" } ?? ""))
    }
    return file
  }

  /// Refuses another engine or replication policy for an existing cluster, and warns of the options that are ignored.
  private func compare(with known: ClusterFile, in directory: String) throws(ControlError) {
    for (option, given, made) in [
      ("--engine", engine, known.engine), ("--replication", replication, known.replication),
    ] {
      guard let given, given != made else { continue }
      throw ControlError(
        """
        cannot use \(option) \(given): the cluster in \(directory) was created with \(option) \(made); omit the \
        option, or specify another directory
        """
      )
    }
    func ignored(_ option: String, _ text: String) {
      LineWriter.errors.add(
        "warning: \(option) is ignored because the cluster in \(directory) already exists: \(text)")
    }
    if let name, name != known.identifier { ignored("--name", "its name is '\(known.identifier)'") }
    let (count, word) = (known.instances.count - 1, ShellWord.quoted(directory))
    if let engineVersion, engineVersion != known.initialVersion {
      ignored("--engine-version", "use `borealis upgrade \(word) --engine-version \(engineVersion)` to upgrade it")
    }
    if let readers, readers != count {
      ignored(
        "--readers", "its reader count is \(count); use `borealis add-reader \(word)` or `borealis remove` to change it"
      )
    }
    if let size, known.instances.contains(where: { $0.size != size }) {
      ignored(
        "--class", "use `borealis modify \(word) INSTANCE --class \(ShellWord.quoted(size))` to resize an instance")
    }
    if let spares, spares != known.spares {
      ignored("--spares", "its spare count is \(known.spares); use `--set spares=\(spares)` to increase it")
    }
    if let port, port > 0, known.engineKind.isServer, known.ports?["cluster"] != port {
      ignored("--port", "stop the cluster and edit \"ports\" in \(ClusterFile.path(in: directory))")
    }
  }
}
