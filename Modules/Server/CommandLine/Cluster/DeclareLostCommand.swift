import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMachines
import BorealisService
import BorealisSystem

/// `borealis declare-lost`.
struct DeclareLostCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "declare-lost", abstract: "Continue without storage nodes whose data is permanently lost.",
    discussion: """
      After the loss of a zone and one more copy, the remaining three copies have every acknowledged commit, but are \
      too few for a write quorum. This command lets the cluster continue with them. Name all storage nodes that do \
      not respond, including spares. They are never used again, even if their disks return.

      The command is refused if a named node responds, or if the remaining copies may lack a commit. Never use it \
      for nodes that are only unreachable: if it runs on both sides of a network partition, the database diverges.

      Stop a cluster that runs in one process first. In a multi-host cluster, run the command on one host. The hosts \
      may keep running, and their writer restarts.

      Example:
        borealis declare-lost /srv/orders n0 n1 n3
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: ArgumentHelp("The lost storage nodes, such as n0.", valueName: "node")) var nodes: [String]
  @Flag(help: "Do not ask for confirmation.") var yes = false

  func run() throws {
    let lost = try nodes.map { name in
      guard let number = UInt32(name.dropFirst()), number < 1 << 31, name == "n\(number)" else {
        throw ValidationError("'\(printable(name))' is not a storage node; specify names such as n0 n1 n3")
      }
      return NodeID(number)
    }
    let file = try ClusterFile.existing(in: directory)
    // The files of new nodes and of the metadata must belong to the user who runs the cluster.
    if file.host == nil { try ClusterDirectory.prepare(directory) }
    try confirm()
    var storage = try file.volume(in: directory)
    if file.host != nil, let addresses = file.nodes {
      // The machines supply the metadata, so etcd is not needed.
      storage.place = .nodes(
        addresses, security: file.security(in: directory), metadataStore: nil, mayCreate: false, isExclusive: false)
    }
    let fleet = try open(storage)
    defer { fleet.stop() }
    let (audit, text) = (CommandAudit(in: directory), "borealis declare-lost " + nodes.joined(separator: " "))
    if audit?.add("request", text) != true {
      printToStderr("warning: this command could not be recorded in the audit trail of \(directory)")
    }
    let policy = storage.replication.resolved { (try? fleet.metadataStore.load())?.policy }
    let copies: Int
    do { copies = try fleet.declareLost(lost, policy: policy, isRegion: file.region != nil) } catch {
      audit?.add("failed", text, error: "\(error)")
      throw error
    }
    audit?.add("succeeded", text)
    print("Declared lost: \(nodes.joined(separator: ", ")). The cluster can start with every acknowledged commit.")
    guard copies < policy.copies else { return }
    print("Only \(copies) of \(policy.copies) copies remain. To restore the others, \(remedy(file, policy)).")
  }

  private func confirm() throws(ControlError) {
    guard !yes else { return }
    guard isatty(STDIN_FILENO) == 1 else {
      throw ControlError("declare-lost requires confirmation, so nothing was changed; add --yes to proceed")
    }
    printToStderr(
      "The data on \(nodes.joined(separator: ", ")) will never be used again. Continue? [y/N] ", terminator: "")
    guard ["y", "yes"].contains(readLine()?.lowercased()) else {
      throw ControlError("declare-lost was canceled; nothing was changed")
    }
  }

  /// Opens the storage nodes; if a service keeps trying to start the cluster, it waits for the end of an attempt.
  private func open(_ storage: Storage) throws -> StorageFleet {
    let isManaged = ControlClient.isManaged(directory)
    let deadline = ContinuousClock.now + .seconds(isManaged ? 90 : 0)
    while true {
      do throws(StorageBackendError) { return try storage.open() } catch {
        guard error.code == .locked, !error.isKeyProblem else { throw error }
        guard ContinuousClock.now < deadline else {
          let command = isManaged ? "aws rds stop-db-cluster" : "borealis down \(ShellWord.quoted(directory))"
          throw ControlError("another process runs the cluster, so nothing was changed; stop it with `\(command)`")
        }
        ThreadSignal().wait(milliseconds: 200)
      }
    }
  }

  private func remedy(_ file: ClusterFile, _ policy: any ReplicationPolicy) -> String {
    guard file.nodes == nil else {
      return "first replace the machines that have no copy left. Replace a disk that still has a copy only when they "
        + "have caught up"
    }
    guard !ControlClient.isManaged(directory) else { return "take a snapshot, and restore it as a new cluster" }
    return "each zone needs a spare node for each lost copy; `borealis set \(ShellWord.quoted(directory)) "
      + "spares=\(file.spares + policy.copies)` adds enough at the next start"
  }
}
