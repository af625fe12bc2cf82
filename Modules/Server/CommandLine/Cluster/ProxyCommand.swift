import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisParsing
import BorealisService
import BorealisSystem

extension ProxySettings.Mode: ExpressibleByArgument {}

/// `borealis proxy`.
struct ProxyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "proxy", abstract: "Add, show, change or remove the connection proxy of a PostgreSQL cluster.",
    discussion: """
      The proxy lets thousands of clients share a few server connections, and keeps them connected through failovers, \
      patches and pauses. It runs on every host. The settings of a client move with it to each server \
      connection. Other session state, such as an advisory lock or a temporary table, pins it to its connection.

      Examples:
        borealis proxy add /srv/shop --port 6432
        borealis proxy modify /srv/shop --session-role migrations
      """,
    subcommands: [Show.self, Add.self, Modify.self, Remove.self], defaultSubcommand: Show.self)

  struct Options: ParsableArguments {
    @Option(help: "The port that leads to the writer. Default: 6432 if it is free, and otherwise any free port.")
    var port: UInt16?
    @Option(help: "A second port, which leads to the readers; 0 removes it.") var readerPort: UInt16?
    @Option(
      help: """
        For how long a client keeps a server connection: transaction (unless its session state pins it) or session. \
        The mode shared is the same as transaction. Default: transaction.
        """)
    var mode: ProxySettings.Mode?
    @Option(help: ArgumentHelp("Give a role session pooling. You can repeat this option.", valueName: "role"))
    var sessionRole: [String] = []
    @Option(help: ArgumentHelp("Take session pooling from a role. You can repeat this option.", valueName: "role"))
    var removeSessionRole: [String] = []
    @Flag(inversion: .prefixedNo, help: "Take IAM tokens instead of passwords.") var iam: Bool?
    @Flag(inversion: .prefixedNo, help: "Require TLS of clients on this machine, too.") var requireTLS: Bool?
    @Option(
      help: ArgumentHelp(
        "The part of an instance's connections that the proxy uses. Default: 75.", valueName: "percent"))
    var maxConnectionsPercent: Int?
    @Option(
      help: ArgumentHelp(
        "Disconnect a client after it has been idle for this long. Default: never.", valueName: "duration"))
    var idleClientTimeout: String?

    func applied(to old: ProxySettings) throws -> ProxySettings {
      var new = old
      (new.port, new.mode) = (port ?? old.port, mode ?? old.mode)
      if let readerPort { new.readerPort = readerPort == 0 ? nil : readerPort }
      new.sessionRoles = Set(old.sessionRoles + sessionRole.flatMap(listed)).subtracting(removeSessionRole).sorted()
      (new.requiresIAM, new.requiresTLS) = (iam ?? old.requiresIAM, requireTLS ?? old.requiresTLS)
      new.maxConnectionsPercent = maxConnectionsPercent ?? old.maxConnectionsPercent
      if let idleClientTimeout {
        guard let timeout = DurationParser.duration(idleClientTimeout, defaultUnit: .seconds(1)) else {
          throw ValidationError(
            "invalid value '\(idleClientTimeout)' for --idle-client-timeout: specify a duration such as 30min")
        }
        new.idleClientSeconds = Int(clamping: timeout.components.seconds)
      }
      // Port 0 is replaced with a free port before the settings are saved, so that clients find the proxy again after a
      // restart.
      if new.port == 0 {
        let preferred = port == nil ? ListeningAddress.freePort(on: "0.0.0.0", 6432) : nil
        new.port = preferred ?? ListeningAddress.freePort(on: "0.0.0.0") ?? 0
      }
      try new.validate()
      return new
    }
  }

  struct Show: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show the proxy's addresses, clients, pins and warnings.")
    @Argument(help: "The cluster directory.") var directory: String
    @Flag(help: "Print a JSON object, or null without a proxy.") var json = false

    func run() throws { try ProxyCommand.show(directory, asJSON: json) }
  }
  struct Add: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Add a proxy to a cluster.")
    @Argument(help: "The cluster directory.") var directory: String
    @OptionGroup var options: Options

    func run() throws {
      try ProxyCommand.change(directory) { old in
        guard old == nil else {
          throw ControlError("the cluster already has a proxy; change it with `borealis proxy modify`")
        }
        return try options.applied(to: ProxySettings())
      }
    }
  }
  struct Modify: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Change the proxy of a cluster.",
      discussion: "A change of a port, the mode or --iam disconnects the clients. Other changes do not.")
    @Argument(help: "The cluster directory.") var directory: String
    @OptionGroup var options: Options

    func run() throws { try ProxyCommand.change(directory) { try options.applied(to: ProxyCommand.existing($0)) } }
  }
  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Remove the proxy, which disconnects its clients.")
    @Argument(help: "The cluster directory.") var directory: String

    func run() throws {
      try ProxyCommand.change(directory) { old in
        _ = try ProxyCommand.existing(old)
        return nil
      }
    }
  }

  private static func existing(_ settings: ProxySettings?) throws(ControlError) -> ProxySettings {
    guard let settings else { throw ControlError("the cluster has no proxy; add one with `borealis proxy add`") }
    return settings
  }
  private static func change(_ directory: String, _ change: (ProxySettings?) throws -> ProxySettings?) throws {
    let known = try ClusterFile.existing(in: directory)
    try ControlClient.checkIsNotManaged(directory, insteadUse: "create-db-proxy")
    try known.require(.proxy)
    let new = try change(known.proxy)
    try SettingsChange(in: directory, naming: ["proxy"]) { $0.proxy = new }
    guard !ControlClient.isRunning(directory) else { return try show(directory) }
    print(
      new.map { "The proxy will listen on port \($0.port) when the cluster starts." } ?? "The cluster has no proxy.")
  }
  private static func show(_ directory: String, asJSON: Bool = false) throws {
    try ControlClient(directory: directory).ask(ControlRequest(.status)) { reply in
      guard case .status(let status) = reply else { return }
      guard !asJSON else { return print(status.proxy.map { StoredJSON.encode($0) } ?? "null") }
      for line in status.proxy?.lines ?? ["The cluster has no proxy."] { print(printable(line)) }
    }
  }
}
