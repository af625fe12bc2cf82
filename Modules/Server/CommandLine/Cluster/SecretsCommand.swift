import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMachines
import BorealisDatabaseServer
import BorealisParsing
import BorealisService
import BorealisSystem
import Foundation

/// `borealis secrets`.
struct SecretsCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "secrets",
    abstract: "Show when certificates expire, and rotate the servers' superuser password and certificate authority.",
    discussion: """
      Run it on any host. The other hosts and Regions and the backup receive a change. For the certificates that the \
      machines use among themselves, see `borealis certs`.
      """,
    subcommands: [
      Show.self, Password.self, Rotate.self, RotatePassword.self, RotateAuthority.self, NoCommand<SecretsCommand>.self,
    ],
    defaultSubcommand: NoCommand<SecretsCommand>.self)

  struct Show: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "show", abstract: "Show the certificates that a cluster directory uses, and when they expire.")
    @Argument(help: "The cluster directory.") var directory: String

    func run() throws {
      let file = try ClusterFile.existing(in: directory)
      var rows: [[String]] = []
      func add(_ path: String, _ first: String, _ others: String) throws {
        let all = Certificate.all(in: Files.text(of: path) ?? "")
        if all.isEmpty { throw ControlError("\(path) cannot be read, or contains no certificate") }
        rows += all.enumerated().map { certificateRow([$0 == 0 ? first : others, $1.name], $1.serial, $1.expiry) }
      }
      if case .mutualTLS(let bundle) = file.security(in: directory) { try add(bundle, "bundle", "cluster authority") }
      let (servers, kind) = (file.serverFolder(in: directory), file.engineKind)
      if kind.isServer { try add(servers + "/secrets/ca.crt", "\(kind.title) authority", "also trusted") }
      for path in file.instances.map({ "\(servers)/\($0.identifier)/certificates/server.crt" }) where Files.exists(path)
      {
        try add(path, "\(kind.title) server", "")
      }
      guard !rows.isEmpty else { return print("The cluster in \(directory) uses no certificates.") }
      print(table(["use", "name", "serial", "expires", "state"], rows).joined(separator: "\n"))
    }
  }

  struct Password: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "password", abstract: "Print the password of the superuser or master user.")
    @Argument(help: "The cluster directory.") var directory: String

    func run() throws {
      let file = try ClusterFile.existing(in: directory)
      guard let engine = try ServerEngine(file, in: directory) else {
        throw ControlError("a SQLite cluster has no password")
      }
      print(try engine.password())
    }
  }

  struct Rotate: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "rotate", abstract: "Rotate the superuser's or master user's password.",
      discussion: """
        The previous password stops working at once. With --overlap, it stays valid for that long, or until the \
        next rotation if that comes first. `borealis secrets password` prints the current one on any host.

        Examples:
          borealis secrets rotate /srv/shop
          borealis secrets rotate /srv/shop --every 30d --overlap 1d
        """)
    @Argument(help: "The directory of the running cluster.") var directory: String
    @Option(
      help: ArgumentHelp(
        "For how long the previous password stays valid; with --every, also after each scheduled rotation. Default: 0.",
        valueName: "duration"))
    var overlap: String?
    @Option(
      help: ArgumentHelp(
        "Rotate now and then at this interval, such as 30d; off only removes the schedule.", valueName: "duration"))
    var every: String?

    func run() throws {
      try ControlClient.checkIsNotManaged(directory, insteadUse: "modify-db-cluster --rotate-master-user-password")
      func seconds(_ text: String, _ option: String, least: Int64) throws -> Int {
        guard let time = text == "0" ? .zero : DurationParser.duration(text), time.components.seconds >= least else {
          throw ValidationError("invalid value '\(text)' for \(option): specify a duration such as 1h or 30d")
        }
        return Int(time.components.seconds)
      }
      let operation = SecurityOperation.rotateSecret(
        overlapSeconds: try overlap.map { try seconds($0, "--overlap", least: 0) },
        intervalSeconds: try every.map { $0 == "off" ? 0 : try seconds($0, "--every", least: 1) })
      let results = try perform(operation, in: directory)
      guard every != "off" else { return print("The password is no longer rotated on a schedule.") }
      print("The password has been rotated; `borealis secrets password \(ShellWord.quoted(directory))` prints it.")
      if let end = results["overlapEnds"] { print("The previous password stays valid until \(end).") }
      if let next = results["next"] { print("The next rotation is at \(next).") }
      print("Keep a copy outside the cluster, because a restore needs it to recover the secrets from the backup.")
    }
  }

  struct RotatePassword: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "rotate-password", abstract: "Give the superuser or master user a new password.",
      discussion: """
        The command changes the password in the database and in the file superuser-password of every host. Open \
        connections stay open. The old password is not needed.
        """)
    @Argument(help: "The directory of the running cluster.") var directory: String
    @Flag(help: "Read the new password from the first line of standard input instead of generating one.")
    var stdin = false

    func run() throws {
      let file = try ClusterFile.existing(in: directory)
      try perform(SecretOperation.rotate(password: stdin ? readLine() ?? "" : nil), in: directory)
      let place =
        file.key == nil
        ? "is in \(file.serverFolder(in: directory))/secrets/superuser-password"
        : "`borealis secrets password \(ShellWord.quoted(directory))` prints"
      print(
        """
        The superuser has a new password, which \(place).
        Keep a copy outside the cluster, because a restore needs it to recover the secrets from the backup.
        """)
    }
  }

  struct RotateAuthority: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "rotate-authority", abstract: "Replace the certificate authority of the database servers.",
      discussion: """
        The step start adds a new authority to ca.crt; give that file to all clients. The step switch makes the \
        running servers use certificates of the new authority. The step finish removes the old one from ca.crt; give \
        the file to the clients again, so that they no longer trust it.
        """)
    @Argument(help: "The directory of the running cluster.") var directory: String
    @Argument(help: "The step to take.") var step: RotationStep

    func run() throws {
      guard !ControlClient.isManaged(directory) else {
        throw ControlError("the clusters of `borealis serve` share a certificate authority, which cannot be rotated")
      }
      let path = try ClusterFile.existing(in: directory).serverFolder(in: directory) + "/secrets/ca.crt"
      try perform(SecretOperation.rotate(authority: step.rawValue), in: directory)
      switch step {
      case .start: print("\(path) has both authorities. Give it to all clients, and then run the step switch.")
      case .switch: print("The servers change to the new authority within seconds. Continue with the step finish.")
      case .finish: print("\(path) has only the new authority. Give it to all clients.")
      }
    }
  }

  @discardableResult
  private static func perform(_ operation: ManagementOperation, in directory: String) throws -> [String: String] {
    let results = try ControlClient(directory: directory).perform(operation)
    if let behind = results["behind"], !behind.isEmpty {
      printToStderr(
        "warning: these hosts have not received the change yet, and get it when they reach the writer: \(behind)")
    }
    return results
  }
}
