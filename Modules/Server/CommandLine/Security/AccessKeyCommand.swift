import ArgumentParser
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisService
import BorealisSystem

/// `borealis access-key`.
struct AccessKeyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "access-key",
    abstract: "Manage the keys of a service that are limited to a role and to some clusters.",
    subcommands: [Add.self, List.self, Remove.self, NoCommand<AccessKeyCommand>.self],
    defaultSubcommand: NoCommand<AccessKeyCommand>.self)

  struct ServiceArgument: ParsableArguments {
    @Argument(help: "The directory of the service, or of one of its machines.") var directory: String

    func keys() throws -> LimitedKeyFile {
      guard ServiceCheck.isService(directory) else {
        throw ControlError("\(directory) is not the directory of a service; check the path, and run this as its user")
      }
      return try LimitedKeyFile.load(from: directory, isCopy: MachineDisk.load(from: directory) != nil)
    }
    func perform(_ change: LimitedKeyFile.Change) throws {
      let caller: String = SystemInfo.describe(user: geteuid(), process: getpid())
      if try change.perform(inServiceAt: directory, caller: caller) { return }
      printToStderr(
        "warning: the API has the change, but some machines have not confirmed it for login tokens yet; "
          + "`borealis check` shows their problems")
    }
  }

  struct Add: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create a limited key, and print its profile for the AWS tools.",
      discussion: """
        The role read-only sees the settings, metrics and logs of its clusters. The role owner can do everything \
        with them. The role branches creates branches of them, and uses and deletes its own branches, so it can read \
        all their data.

        Example:
          borealis access-key add /srv/rds shop --role owner --clusters 'shop,shop-*' >> ~/.aws/credentials
        """)
    private static let branchesByDefault: Int = 10

    @OptionGroup var service: ServiceArgument
    @Argument(help: "The name of the key and of its profile.") var name: String
    @Option(help: "What the key may do: read-only, owner or branches.") var role: String
    @Option(
      help: ArgumentHelp(
        "The names of the clusters, separated by commas. A final * stands for any ending.", valueName: "patterns"))
    var clusters: String
    @Option(
      help: ArgumentHelp(
        "How many branches a key with the role branches may have. Default: \(Add.branchesByDefault).",
        valueName: "count"))
    var maxBranches: Int?
    @Option(
      help: ArgumentHelp(
        "The database users for which the key may sign login tokens, separated by commas.", valueName: "users"))
    var databaseUsers: String?

    func run() throws {
      guard let role = LimitedKey.Role(rawValue: role) else {
        throw ValidationError("--role must be read-only, owner or branches")
      }
      let key: LimitedKey
      do {
        key = try LimitedKey(
          name: name, id: AccessKeyText.id(beginningWith: LimitedKey.idPrefix), secret: AccessKeyText.secret(),
          created: SystemClock.wallClock, role: role, patterns: LimitedKey.list(clusters.lowercased()),
          branchesMax: maxBranches ?? (role == .branches ? Self.branchesByDefault : nil),
          databaseUsers: LimitedKey.list(databaseUsers ?? ""))
      } catch { throw ValidationError(error.description) }
      _ = try service.keys()
      try service.perform(.add(key))
      print("[\(name)]\naws_access_key_id = \(key.id)\naws_secret_access_key = \(key.secret)")
      let settings: [String: String]? = ProfileFile(Files.text(of: service.directory + "/aws-config") ?? "").profiles
        .first { $0["endpoint_url"] != nil }
      for setting in ["region", "endpoint_url"] { if let value = settings?[setting] { print("\(setting) = \(value)") } }
    }
  }

  struct List: ParsableCommand {
    private struct Row: Codable {
      let name: String
      var accessKeyID: String?
      var role: String?
      var clusters: [String]?
      var maxBranches: Int?
      var databaseUsers: [String]?
      /// Why the profile admits nothing.
      var problem: String?
    }
    static let configuration = CommandConfiguration(abstract: "List the limited keys without their secrets.")

    @OptionGroup var service: ServiceArgument
    @Flag(help: "Print the keys as a JSON array.") var json: Bool = false

    func run() throws {
      let rows: [Row] = try service.keys().profiles.map { (profile: LimitedKeyFile.Profile) -> Row in
        switch profile.key {
        case .failure(let error): return Row(name: profile.name, problem: error.description)
        case .success(let key):
          return Row(
            name: key.name, accessKeyID: key.id, role: key.role.rawValue, clusters: key.patterns,
            maxBranches: key.branchesMax, databaseUsers: key.databaseUsers)
        }
      }
      guard !json else { return print(StoredJSON.encode(rows)) }
      guard !rows.isEmpty else { return print("The service has no limited keys.") }
      let cells: [[String]] = rows.filter { $0.problem == nil }.map { (row: Row) -> [String] in
        let lists: [String] = [row.clusters, row.databaseUsers].map { ($0 ?? []).joined(separator: ",") }
        return [
          row.name, row.accessKeyID ?? "", row.role ?? "", lists[0], row.maxBranches?.description ?? "", lists[1],
        ]
      }
      let header: [String] = ["NAME", "ACCESS KEY ID", "ROLE", "CLUSTERS", "MAX BRANCHES", "DATABASE USERS"]
      for line in table(header, cells) { print(printable(line)) }
      for row in rows {
        if let problem = row.problem { print(printable("\(row.name) admits nothing: \(problem). Remove it.")) }
      }
    }
  }

  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Remove a limited key.",
      discussion: "Its clusters and branches remain, and so do the passwords that its holder has read or set.")

    @OptionGroup var service: ServiceArgument
    @Argument(help: "The name of the key.") var name: String

    func run() throws {
      guard try service.keys().profiles.contains(where: { $0.name == name }) else {
        throw ControlError("the service has no limited key of this name; `borealis access-key list` shows the names")
      }
      try service.perform(.remove(name: name))
      print("Removed the key \(printable(name)).")
    }
  }
}
