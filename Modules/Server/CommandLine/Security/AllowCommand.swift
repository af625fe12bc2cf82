import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import BorealisSystem

/// `borealis allow`.
struct AllowCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "allow", abstract: "Show or change the networks from which clients may connect to a cluster.",
    discussion: """
      A cluster without an allow-list admits all networks. With one, it admits its own machines and the listed \
      networks, on the endpoints and on the ports of the instances. A change applies to new connections on all hosts. \
      Each Region has a list of its own.

      Examples:
        borealis allow /srv/shop 10.0.1.0/24 192.0.2.7
        borealis allow /srv/shop --remove 192.0.2.7
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Argument(help: ArgumentHelp("The networks to add, as addresses or in CIDR notation.", valueName: "network"))
  var networks: [String] = []
  @Flag(help: "Remove the networks instead of adding them.") var remove = false
  @Flag(help: "Empty the list, so that only the cluster's own machines are admitted.") var none = false
  @Flag(help: "Delete the list, so that all networks are admitted.") var all = false

  func validate() throws {
    guard [!networks.isEmpty, none, all].count(where: \.self) <= 1, !remove || !networks.isEmpty else {
      throw ValidationError("specify either networks, with or without --remove, or --none, or --all")
    }
  }
  func run() throws {
    var file = try ClusterFile.existing(in: directory)
    try file.require(.allowList)
    if !networks.isEmpty || none || all {
      try ControlClient.checkIsNotManaged(directory, insteadUse: "authorize-db-security-group-ingress")
      file.allow = try changed(file.allow)
      try SettingsChange(in: directory, naming: ["allow"]) { $0.allow = file.allow }
    }
    guard let list = file.allow else { return print("Clients may connect from all networks.") }
    print("Clients may connect from the cluster's own machines" + (list.isEmpty ? " only." : ", and from:"))
    for network in list { print("  \(printable(network))") }
  }
  private func changed(_ list: [String]?) throws(ControlError) -> [String]? {
    guard !networks.isEmpty else { return all ? nil : [] }
    var ranges = try ClusterFile.networks(list ?? [])
    for given in try ClusterFile.networks(networks.flatMap(listed)) {
      guard !remove || ranges.contains(given) else {
        throw ControlError(
          "\(given) is not an entry of the list; `borealis allow \(ShellWord.quoted(directory))` shows it")
      }
      ranges = ranges.filter { $0 != given } + (remove ? [] : [given])
    }
    return ranges.map(\.description)
  }
}
