import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisService
import BorealisSystem

extension MachineCommand {
  struct Drain: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "drain", abstract: "Move the instances of a service's machine to the other machines.",
      discussion: """
        The machine keeps its storage nodes and its gateway, and gets no instances until you run the command with \
        --cancel. Stopping `borealis serve` moves the instances too, so a restart needs no drain.
        """)

    @Argument(help: "The directory of any machine of the service.") var directory: String
    @Argument(help: "The machine's name.") var machine: String
    @Flag(help: "Put the machine back into service.") var cancel = false

    func run() throws {
      guard let service = try LeaderClient(directory: directory) else {
        throw ControlError(
          "\(directory) is not the directory of a service; for one cluster, use `borealis maintenance`")
      }
      try service.change(machine, to: cancel ? .active : .draining)
    }
  }

  struct ResetEtcd: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "reset-etcd",
      abstract: "Bring a service's API back after two of its etcd members have lost their data.",
      discussion: """
        Start a machine in every zone first. The command replaces etcd with an empty one, and changes no cluster. It is \
        refused while etcd works.
        """)

    @Argument(help: "The directory of any machine of the service.") var directory: String

    func run() throws {
      guard let service = try LeaderClient(directory: directory) else {
        throw ControlError("\(directory) is not the directory of a service on several machines")
      }
      try service.resetEtcd()
      printToStderr("etcd has been reset; waiting for a leader")
      // The second attempt allows for a leader that has to wait for the backup destination.
      _ = try (try? service.status()) ?? service.status()
      print("The API is back. Check that your last requests are in effect, and restore the clusters that have failed.")
    }
  }
}

// The subcommands of `borealis machine` for a service on several machines.
extension LeaderClient {
  func printMachines() throws {
    let status = try status()
    let rows = status.machines.map { machine in
      let roles = [machine.isLeader ? "leader" : nil, machine.record.hasEtcd ? "etcd" : nil].compactMap(\.self)
      return [
        machine.record.name, machine.record.address, machine.record.zone,
        machine.record.state.rawValue + (machine.responds ? "" : ", unavailable"), roles.joined(separator: ", "),
        "\(machine.instances)", "\(machine.volumes)", machine.freeBytes.map { "\(ByteCount($0))" } ?? "-",
        machine.release ?? "-",
      ]
    }
    let header = ["machine", "address", "zone", "state", "roles", "instances", "volumes", "free", "release"]
    print(table(header, rows.map { $0.map(printable) }).joined(separator: "\n"))
    for problem in status.machines.flatMap(\.problems) + (status.peerProblems ?? []) { print(printable(problem)) }
    for finding in status.machines.flatMap({ $0.findings ?? [] }) { print(printable(finding.message)) }
    for process in status.obsoleteProcesses { print(printable(process.description)) }
    let lists: [(title: String, clusters: [String])] = [
      ("These clusters lack a copy", status.degraded),
      ("These clusters have not confirmed their copies recently", status.unconfirmed ?? []),
    ].filter { !$0.clusters.isEmpty }
    for (title, clusters) in lists {
      let more: String = clusters.count > 10 ? " and \(clusters.count - 10) more" : ""
      print("\(title): \(clusters.prefix(10).joined(separator: ", "))\(more).")
    }
    if lists.isEmpty { print("Every cluster has all its copies.") }
  }

  /// Changes the state of a machine, and waits until it has no instances (`draining`) or has been removed (`removing`).
  func change(_ name: String, to state: MachineRecord.State) throws {
    try set(state, of: name)
    var shown = ""
    while state != .active {
      let text: String
      do {
        guard let machine = try status().machines.first(where: { $0.record.name == name }) else {
          return print(
            "Machine \(name) has been removed. Stop it, and revoke its certificate with `borealis certs --remove`.")
        }
        guard machine.record.state == state else { break }
        if state == .draining, machine.instances == 0 { return print("Machine \(name) has no instances.") }
        text =
          "instances on \(name): \(machine.instances)" + (state == .removing ? "; volumes: \(machine.volumes)" : "")
      } catch { text = "waiting: \(error)" }
      if exchange(&shown, with: text) != text { printToStderr(text) }
      ThreadSignal().wait(milliseconds: 500)
    }
    guard state == .active else { throw ControlError("another command has changed the state of machine \(name)") }
    print("Machine \(name) is in service.")
  }
}
