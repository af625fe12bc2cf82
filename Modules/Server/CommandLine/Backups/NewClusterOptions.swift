import ArgumentParser
import Borealis
import BorealisClusterDirectory

/// Overrides the server parameters that a cluster takes from a backup.
struct ParameterOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Set a server parameter, overriding the original's value. You can repeat this option.",
      valueName: "name=value"))
  var parameter: [String] = []

  func validate() throws {
    for text in parameter where text.wholeMatch(of: /[A-Za-z_][A-Za-z0-9_.]*=[^\n]*/) == nil {
      throw ValidationError("invalid value '\(text)' for --parameter: specify NAME=VALUE, such as work_mem=32MB")
    }
  }
  /// Sets the parameters in a new cluster's file.
  ///
  /// Unless `isLive` is set, it first disables the new cluster's actions that would interfere with the original, such
  /// as subscriptions and WAL archiving.
  func apply(to file: inout ClusterFile, isLive: Bool) throws(ControlError) {
    if !parameter.isEmpty { try file.require(.parameters) }
    if !isLive { file.disableActionsOfOriginal() }
    for case let change? in parameter.map(Assignment.init(argument:)) {
      file.set(ClusterFile.key(ofParameter: change.name.lowercased()), to: change.text)
    }
  }
}

/// The options that override the definition of a restored or cloned cluster.
struct NewClusterOptions: ParsableArguments {
  @Option(help: "The name of the cluster. Default: the original's.") var name: String?
  @Option(help: "The engine, which must be that of the backup.") var engine: String?
  @Option(help: "The number of readers, from 0 to 15. Default: the original's for a restore, and 1 for a clone.")
  var readers: Int?
  @Option(
    help: """
      The port of the cluster (writer) endpoint; the reader endpoint uses the next port (not for SQLite). Default: \
      any free ports, or the original's with --replace.
      """)
  var port: UInt16?
  @Option(
    name: .customLong("class"),
    help: """
      The instance class, such as db.r6g.large, or a serverless capacity range such as 'serverless 0.5-16'. Default: \
      the original's for a restore, and \(InstanceClass.localSmall.name) for a clone.
      """)
  var size: String?
  @OptionGroup var parameters: ParameterOptions
  @Flag(
    help: """
      Keep the source cluster's scheduled jobs, archive_command and workers for subscriptions (PostgreSQL), or its \
      scheduled events and replication channels (MySQL and MariaDB), active. By default they are disabled in the new \
      cluster. Existing subscriptions are disabled in any case.
      """)
  var live = false
  @Option(
    help: """
      The replication policy: \(PluginRegistry.policies.map(\.name).joined(separator: ", ")). Default: single with \
      --storage, majority with --zone-pools, the original's for a restore unless it was in Ceph, and otherwise \
      full-and-tail.
      """)
  var replication: String?
  @Option(help: "The number of spare storage nodes, which replace failed nodes.") var spares: Int?
  @Option(
    help: ArgumentHelp(
      "Store the volume in Ceph, at rados:POOL or rados:POOL/NAME. Default: the cluster directory.",
      valueName: "location"))
  var storage: String?
  @Option(
    help: ArgumentHelp(
      "A comma-separated list of unreplicated Ceph pools, one for each zone. Requires --storage.", valueName: "pools"))
  var zonePools: String?
  @OptionGroup var machines: NodesOptions
  @Option(help: KeyName.helpForCopies) var key: String?
  @OptionGroup var others: SetOption

  /// Returns the equivalent options of `borealis up`, in order to reuse their validation.
  private func asFirstStart() throws -> FirstStartOptions {
    var first = try FirstStartOptions.parse([])
    (first.port, first.storage, first.zonePools, first.machines) = (port, storage, zonePools, machines)
    return first
  }
  func validate() throws {
    try asFirstStart().validate()
    if let readers, !(0...15).contains(readers) { throw ControlError("--readers must be from 0 to 15, not \(readers)") }
  }
  /// The shared storage that was requested, if any.
  func address() throws -> StorageAddress? { try asFirstStart().address() }

  /// Applies the options to the new cluster's file, which begins with the original's settings.
  func apply(to file: inout ClusterFile, in directory: String, isReplacement: Bool) throws {
    if let engine, engine != file.engine {
      throw ControlError(
        "cannot use --engine \(engine): the backup belongs to a \(file.engine) cluster; omit the option")
    }
    if let readers { setReaders(readers, in: &file) }
    if let size { for i in file.instances.indices { file.instances[i].size = size } }
    if let port {
      file.ports = port == 0 ? nil : (file.ports ?? [:]).merging(["cluster": port, "reader": port + 1]) { $1 }
    }
    file.storage = try address()?.text
    file.replication = replication ?? (storage == nil ? file.replication : zonePools == nil ? "single" : "majority")
    file.spares = spares ?? (storage == nil && machines.nodes == nil ? file.spares : 0)
    file.isBegun = true
    try machines.apply(to: &file, in: directory)
    if live { file.continueReplication() }
    try parameters.apply(to: &file, isLive: live || isReplacement)
  }
  private func setReaders(_ count: Int, in file: inout ClusterFile) {
    guard let writer = file.instances.first(where: { $0.role == .writer }) else { return }
    let removed = file.instances.filter { $0.role != .writer }.dropFirst(count).map(\.identifier)
    file.instances.removeAll { removed.contains($0.identifier) }
    for var added in ClusterFile(identifier: file.identifier, readers: 15, size: writer.size).instances
    where file.instances.count <= count && !file.instances.contains(where: { $0.identifier == added.identifier }) {
      added.role = .reader
      file.instances.append(added)
    }
    for i in file.endpoints.indices {
      file.endpoints[i].only?.removeAll(where: removed.contains)
      file.endpoints[i].allExcept?.removeAll(where: removed.contains)
    }
    file.endpoints.removeAll { $0.only?.isEmpty == true }
  }
}
