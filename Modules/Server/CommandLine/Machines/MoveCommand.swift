import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisService
import BorealisSystem

extension MachineCommand {
  /// `borealis machine move`.
  struct Move: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "move", abstract: "Move a cluster's volume off a service's machine, to free its disk.",
      discussion: """
        The volume moves to another machine of the same zone while the cluster keeps running. The first machine keeps \
        its copy until the new one is complete. When a machine is short of space, `borealis check` says which volume \
        to move.

        The move continues if you interrupt the command. If the new machine fails, moving the volume off that machine \
        takes it back.

        Example:
          borealis machine move /var/lib/borealis/rds a shop
        """)

    @Argument(help: "The directory of any machine of the service.") var directory: String
    @Argument(help: "The name of the machine that the volume leaves.") var machine: String
    @Argument(help: "The cluster's identifier.") var cluster: String
    @Option(
      help: ArgumentHelp(
        "The machine that gets the volume. Default: the zone's machine with the most free space.", valueName: "name"))
    var to: String?

    func run() throws {
      guard let service = try LeaderClient(directory: directory) else {
        throw ControlError("\(directory) is not the directory of a service on several machines")
      }
      try service.moveVolume(of: cluster, from: machine, to: to) { printToStderr(printable($0)) }
      print(printable("The volume of cluster \(cluster) does not use machine \(machine)."))
    }
  }
}
