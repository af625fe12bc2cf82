import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import Foundation

/// What `borealis up` is told of a cluster that is to be made; later `cluster.json` says it.
struct FirstStartOptions: ParsableArguments {
  @Option(help: "The cluster's name. Default: demo.") var name: String?
  @Option(help: "The SQL engine: sqlite, postgresql. Default: sqlite.") var engine: String?
  @Option(help: "Readers, 0 to 15. Default: 1.") var readers: Int?
  @Option(help: "With a server engine: the writer endpoint's port; the next one is the readers'. Default: any.")
  var port: UInt16?
  @Option(
    name: .customLong("class"),
    help:
      "The class of the instances, such as db.r6g.large, or a range: 'serverless 0.5-16'. Default: \(InstanceClass.localSmall.name)."
  )
  var size: String?
  @Option(
    help: """
      Replication policy: \(BuiltInPolicies.all.map(\.name).joined(separator: ", ")). Default: aurora; with --storage \
      single, and with --zone-pools majority.
      """)
  var replication: String?
  @Option(help: "Storage nodes that stand by for those that are lost. Default: 0.") var spares: Int?
  @Option(
    help: ArgumentHelp(
      "Keep the volume in Ceph, rados:POOL or rados:POOL/NAME, where any host can take the cluster over. Default: in the directory.",
      valueName: "place"))
  var storage: String?
  @Option(
    help: ArgumentHelp(
      "With --storage: a pool of one copy for each zone, comma-separated; commits then do not wait for a silent disk.",
      valueName: "pools"))
  var zonePools: String?
  @OptionGroup var machines: NodesOptions

  /// The shared storage that is asked for; nil where none is.
  func address() throws(ControlError) -> StorageAddress? {
    guard let storage else { return nil }
    return try StorageAddress(
      storage, zonePools: zonePools?.split(separator: ",", omittingEmptySubsequences: false).map(String.init) ?? [])
  }

  func validate() throws {
    if zonePools != nil, storage == nil { throw ValidationError("--zone-pools needs --storage rados:POOL") }
    if machines.nodes != nil, storage != nil { throw ValidationError("give --nodes or --storage, and not both") }
    if port == UInt16.max { throw ValidationError("--port is at most 65534: the readers' is the next one") }
  }

  /// The cluster that is to run: as its file says, or as the options do where there is none.
  ///
  /// - Parameter defaultReaders: those of a new cluster, unless the options say how many.
  func cluster(in directory: String, defaultReaders: Int = 1) throws(ControlError) -> ClusterFile {
    let known = try ClusterFile.load(from: directory)
    if let known, known.isBegun != true {
      try compare(with: known, in: directory)
      return known
    }
    if known == nil, engine ?? "sqlite" == "sqlite", FileManager.default.fileExists(atPath: directory + "/postgresql") {
      throw ControlError(
        "\(directory) has a PostgreSQL cluster, and cluster.json, which describes it, is missing: restore it, or give --engine postgresql, "
          + "--name, --replication and --spares as before")
    }
    let readers = readers ?? defaultReaders
    guard readers >= 0 else { throw ControlError("--readers is 0 to 15, not \(readers)") }
    var file = ClusterFile(identifier: name ?? "demo", readers: readers, size: size ?? InstanceClass.localSmall.name)
    file.storage = try address()?.text ?? known?.storage
    file.replication =
      replication ?? (file.storage == nil ? file.replication : zonePools == nil ? "single" : "majority")
    file.spares = spares ?? 0
    (file.nodes, file.bundle, file.insecure) = (known?.nodes, known?.bundle, known?.insecure)
    file.region = known?.region
    file.engine = engine ?? file.engine
    file.isBegun = true
    if let port, port > 0 { file.ports = ["cluster": port, "reader": port + 1] }
    // The first start has failed after it had made the volume, perhaps.
    if let known, (known.engine, known.replication) != (file.engine, file.replication) {
      throw ControlError(
        "\(directory) was begun with --engine \(known.engine) --replication \(known.replication): give the same again, or "
          + "remove the directory" + (known.storage.map { " and what is in \($0)" } ?? ""))
    }
    return file
  }

  /// Refuses what would have the cluster be another one, and tells what counts the first time only.
  private func compare(with known: ClusterFile, in directory: String) throws(ControlError) {
    for (option, given, made) in [
      ("--engine", engine, known.engine), ("--replication", replication, known.replication),
    ] {
      guard let given, given != made else { continue }
      throw ControlError(
        "\(directory) has a cluster already, made with \(option) \(made), and not \(given): leave the option out, or give another directory"
      )
    }
    func ignored(_ option: String, _ text: String) {
      LineWriter.errors.add(
        "warning: \(directory) has a cluster already, and \(option) counts when one is made: \(text)")
    }
    if let name, name != known.identifier { ignored("--name", "this one is called '\(known.identifier)'") }
    let (count, word) = (known.instances.count - 1, ShellWord.quoted(directory))
    if let readers, readers != count {
      ignored("--readers", "this one has \(count); `borealis add-reader \(word)` and `borealis remove` change that")
    }
    if let size, known.instances.contains(where: { $0.size != size }) {
      ignored("--class", "`borealis modify \(word) INSTANCE --class \(ShellWord.quoted(size))` changes an instance")
    }
    if let spares, spares != known.spares {
      ignored(
        "--spares",
        "this one has \(known.spares); \"spares\" in \(ClusterFile.path(in: directory)) may be raised while it is stopped"
      )
    }
    if let port, port > 0, known.engine != "sqlite", known.ports?["cluster"] != port {
      ignored("--port", "change \"ports\" in \(ClusterFile.path(in: directory)) while it is stopped")
    }
  }
}
