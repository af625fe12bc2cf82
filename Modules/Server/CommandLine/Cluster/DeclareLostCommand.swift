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
      Use this command when too many copies are lost for a write quorum. It checks that the remaining copies are a \
      read quorum and include a complete full copy, and copies the data to other nodes until there is a write quorum \
      again. A cluster that runs in one process gets the spare nodes that it needs. You can interrupt the command and \
      repeat it.

      Name all storage nodes that do not respond, including spares. They are never used again, even if their disks \
      return.

      The command is refused if a named node responds, or if the remaining copies may lack a commit; \
      `borealis salvage` can then save what remains. Never use it for nodes that are only unreachable: if it runs on \
      both sides of a network partition, the database diverges.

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
    var file = try ClusterFile.existing(in: directory)
    // The files of new nodes and of the metadata must belong to the user who runs the cluster.
    if file.host == nil { try ClusterDirectory.prepare(directory) }
    try IdentityGuard(directory).check(.volume)
    try confirm()
    var (fleet, policy) = try open(file)
    defer { fleet.stop() }
    let (audit, text) = (CommandAudit(in: directory), "borealis declare-lost " + nodes.joined(separator: " "))
    if audit?.add("request", text) != true {
      printToStderr("warning: this command could not be recorded in the audit trail of \(directory)")
    }
    var copies = 0
    do {
      do throws(VolumeError) { copies = try declare(lost, on: fleet, policy, file) } catch {
        guard case .needsNodes = error.rebuildRefusal, try addSpares(to: &file, fleet, policy) else { throw error }
        fleet.stop()
        (fleet, policy) = try open(file)
        copies = try declare(lost, on: fleet, policy, file)
      }
    } catch {
      audit?.add("failed", text, error: "\(error)")
      throw error
    }
    audit?.add("succeeded", text)
    print(
      "Declared lost: \(nodes.joined(separator: ", ")). The cluster can start. It has every acknowledged commit, "
        + "provided that no remaining disk is an older copy or was itself declared lost before.")
    guard copies < policy.copies else { return }
    guard file.nodes == nil else {
      return print(
        "Only \(copies) of \(policy.copies) copies remain. To restore the others, first replace the machines that have "
          + "no copy left. Replace a disk that still has a copy only when they have caught up.")
    }
    _ = try addSpares(to: &file, fleet, policy)
    print("Only \(copies) of \(policy.copies) copies exist. Spare nodes get the others when the cluster runs.")
  }

  private func declare(
    _ lost: [NodeID], on fleet: StorageFleet, _ policy: any ReplicationPolicy, _ file: ClusterFile
  ) throws(VolumeError) -> Int {
    let hostsStore = (try? file.hostOptions(in: directory))?.failover?.volumeMetadata(of: file.identifier)
    var nextReport = ContinuousClock.now
    return try fleet.declareLost(lost, policy: policy, isRegion: file.region != nil, hostsStore: hostsStore) { copies in
      guard ContinuousClock.now >= nextReport else { return }
      nextReport = ContinuousClock.now + .seconds(5)
      let parts = copies.map { node, copy in
        "\(node) has received \(ByteCount(copy.copiedBytes)), with about \(ByteCount(copy.remainingBytes)) left"
      }
      printToStderr("Copying: \(parts.joined(separator: "; ")).")
    }
  }

  /// Raises the number of spare nodes until each zone has a node for each of its copies; returns whether it has risen.
  private func addSpares(
    to file: inout ClusterFile, _ fleet: StorageFleet, _ policy: any ReplicationPolicy
  ) throws -> Bool {
    guard file.nodes == nil else { return false }
    let existing = StorageFleet.topology(for: policy, spares: file.spares)
    func isEnough(_ spares: Int) -> Bool {
      let usable = StorageFleet.topology(for: policy, spares: spares).filter {
        !existing.contains($0) || fleet.host($0.node) != nil
      }
      return (0..<policy.zones).allSatisfy { zone in
        usable.count { Int($0.zone.value) == zone } >= policy.slots.count { $0.zone == zone }
      }
    }
    let old = file
    var spares = file.spares
    while !isEnough(spares) { spares += 1 }
    guard spares > old.spares else { return false }
    try file.assign("spares", "\(spares)")
    _ = try file.save(in: directory, since: old)
    let added = StorageFleet.topology(for: policy, spares: spares).dropFirst(existing.count)
    print(
      "Added the spare nodes \(added.map(\.node.description).joined(separator: ", ")) (spares=\(spares)). Each stores "
        + "its data beside the other nodes of its zone."
        + (file.program == nil ? "" : " The program that runs this cluster must now specify \(spares) spares as well."))
    return true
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
  private func open(_ file: ClusterFile) throws -> (StorageFleet, any ReplicationPolicy) {
    var storage = try file.volume(in: directory)
    if file.host != nil, let addresses = file.nodes {
      // The machines supply the metadata, so the command also works without etcd.
      storage.place = .nodes(
        addresses, security: file.security(in: directory), metadataStore: nil, mayCreate: false, isExclusive: false)
    }
    let isManaged = ControlClient.isManaged(directory)
    let deadline = ContinuousClock.now + .seconds(isManaged ? 90 : 0)
    while true {
      do throws(StorageBackendError) {
        let fleet = try storage.open()
        return (fleet, storage.replication.resolved { (try? fleet.metadataStore.load())?.policy })
      } catch {
        guard error.code == .locked, !error.isKeyProblem else { throw error }
        guard ContinuousClock.now < deadline else {
          let command = isManaged ? "aws rds stop-db-cluster" : "borealis down \(ShellWord.quoted(directory))"
          throw ControlError("another process runs the cluster, so nothing was changed; stop it with `\(command)`")
        }
        ThreadSignal().wait(milliseconds: 200)
      }
    }
  }
}
