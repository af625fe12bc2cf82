import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisParsing
import BorealisService
import Foundation

/// `borealis endpoint`.
struct EndpointCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "endpoint", abstract: "Add, modify, remove and list the endpoints of a running cluster.",
    discussion: """
      A custom endpoint routes connections either to the instances in a list (--static-members) or to all instances \
      except those in a list (--excluded-members). With an exclusion list, instances that you add later join the \
      endpoint automatically. Except with SQLite, a new endpoint immediately gets a port and a DNS name.

      Examples:
        borealis endpoint add /srv/orders analytics --static-members demo-2
        borealis endpoint list /srv/orders
      """,
    subcommands: [
      Add.self, Modify.self, Remove.self, List.self, ConnectionString.self, NoCommand<EndpointCommand>.self,
    ],
    defaultSubcommand: NoCommand<EndpointCommand>.self)

  /// The options that select the instances of a custom endpoint.
  struct Members: ParsableArguments {
    @Option(
      help: """
        The endpoint type: any or reader. A reader endpoint excludes a member while that member is the writer. \
        Default: any.
        """)
    var type: String?
    @Option(help: ArgumentHelp("A comma-separated list of the only instances to include.", valueName: "names"))
    var staticMembers: String?
    @Option(help: ArgumentHelp("A comma-separated list of instances to exclude.", valueName: "names"))
    var excludedMembers: String?

    func validate() throws {
      if staticMembers != nil, excludedMembers != nil {
        throw ValidationError("--static-members and --excluded-members cannot be combined; specify only one of them")
      }
      if let type, CustomEndpoint.Kind(rawValue: type) == nil { throw ValidationError("--type must be any or reader") }
    }
    func rule() throws -> ManagementRequest.EndpointRule {
      try .init(type: type, staticMembers: staticMembers, excludedMembers: excludedMembers)
    }
  }

  /// `borealis endpoint add`.
  struct Add: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "add", abstract: "Add a custom endpoint. Without a member list, it routes to all instances.")
    @Argument(help: "The cluster directory.") var directory: String
    @Argument(help: "The name of the endpoint.") var name: String
    @OptionGroup var members: Members
    @Option(help: "The port of the endpoint (not for SQLite). Default: any free port.") var port: UInt16?

    func run() throws {
      let client = try ControlClient(changing: directory, insteadUse: "create-db-cluster-endpoint")
      try client.ask(ControlRequest(.addEndpoint(name, members.rule(), port: port)))
      print(try EndpointCommand.endpoints(client).first { $0.name == name }?.line ?? "")
    }
  }
  /// `borealis endpoint modify`.
  struct Modify: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "modify", abstract: "Modify a custom endpoint. Existing connections stay open.")
    @Argument(help: "The cluster directory.") var directory: String
    @Argument(help: "The name of the endpoint.") var name: String
    @OptionGroup var members: Members

    func validate() throws {
      if members.type == nil, members.staticMembers == nil, members.excludedMembers == nil {
        throw ValidationError("no change was requested; specify --type, --static-members or --excluded-members")
      }
    }
    func run() throws {
      let client = try ControlClient(changing: directory, insteadUse: "modify-db-cluster-endpoint")
      try client.ask(ControlRequest(.modifyEndpoint(name, members.rule())))
      print(try EndpointCommand.endpoints(client).first { $0.name == name }?.line ?? "")
    }
  }
  /// `borealis endpoint remove`.
  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "remove", abstract: "Remove a custom endpoint. Existing connections stay open.")
    @Argument(help: "The cluster directory.") var directory: String
    @Argument(help: "The name of the endpoint.") var name: String

    func run() throws {
      let client = try ControlClient(changing: directory, insteadUse: "delete-db-cluster-endpoint")
      try client.ask(ControlRequest(.removeEndpoint(name)))
      print("\(name) was removed")
    }
  }
  /// `borealis endpoint list`.
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List all endpoints with their members, addresses and connection counts.",
      discussion: """
        Open connections are counted only for endpoints that use the relay (see --forwarding of `borealis up`).
        """)
    @Argument(help: "The cluster directory.") var directory: String
    @Flag(help: "Print the endpoints as a JSON array.") var json = false

    func run() throws {
      let all = try EndpointCommand.endpoints(ControlClient(directory: directory))
      if json {
        return print(try JSONText.checked(all, .escapingSlashes))
      }
      let lines = table(
        ["endpoint", "type", "members", "routes to", "address", "accepted", "open"],
        all.map {
          [
            $0.name, $0.type, $0.rule, $0.targets, $0.address ?? "", $0.accepted.map { "\($0)" } ?? "",
            $0.open.map { "\($0)" } ?? "",
          ]
        })
      print(lines.joined(separator: "\n"))
    }
  }
  /// `borealis endpoint connection-string`.
  struct ConnectionString: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "connection-string", abstract: "Print the connection string of an endpoint.",
      discussion: """
        The string has libpq's format for PostgreSQL, and is a mysql:// URL for MySQL and MariaDB.

        In a multi-host cluster, the string lists all hosts, and has timeouts with which a client moves on from a \
        machine that does not respond. It contains no password.
        """)
    @Argument(help: "The cluster directory.") var directory: String
    @Argument(help: "The endpoint: cluster (the writer), reader, or a custom endpoint.") var name = "cluster"

    func run() throws {
      let all = try EndpointCommand.endpoints(ControlClient(directory: directory))
      guard let endpoint = all.first(where: { $0.name == (name == "writer" ? "cluster" : name) }) else {
        throw ControlError(
          "there is no endpoint named '\(name)'; use one of \(all.map(\.name).joined(separator: ", "))")
      }
      guard let text = endpoint.connectionString else {
        throw ControlError(
          endpoint.address == nil
            ? "endpoint '\(name)' does not listen on a port, as in every SQLite cluster; use `borealis sql --cluster`"
            : "the cluster runs an earlier release, which reports no connection string; restart it with this one")
      }
      print(text)
    }
  }

  fileprivate static func endpoints(_ client: ControlClient) throws -> [ClusterStatus.Endpoint] {
    var found: [ClusterStatus.Endpoint] = []
    try client.ask(ControlRequest(.status)) { reply in
      if case .status(let status) = reply { found = status.endpoints }
    }
    return found
  }
}

extension ClusterStatus.Endpoint {
  fileprivate var type: String { kind.map { "custom, \($0.rawValue)" } ?? (name == "reader" ? "readers" : "writer") }
  /// The endpoint's member list or exclusion list, as text.
  fileprivate var rule: String {
    if let staticMembers { return staticMembers.joined(separator: " ") }
    guard let excludedMembers else { return "" }
    return excludedMembers.isEmpty ? "all" : "all except " + excludedMembers.joined(separator: " ")
  }
  fileprivate var targets: String { members.isEmpty ? "no instances" : members.joined(separator: " ") }
  fileprivate var line: String { "\(name) leads to \(targets)" + (address.map { "; it listens on \($0)" } ?? "") }
}
