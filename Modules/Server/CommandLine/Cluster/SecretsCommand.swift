import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisMachines
import BorealisDatabaseServer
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
    subcommands: [Show.self, RotatePassword.self, RotateAuthority.self, NoCommand<SecretsCommand>.self],
    defaultSubcommand: NoCommand<SecretsCommand>.self)

  struct Show: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "show", abstract: "Show the certificates that a cluster directory uses, and when they expire.")
    @Argument(help: "The cluster directory.") var directory: String

    func run() throws {
      let file = try load(directory)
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
      let file = try load(directory)
      try perform(SecretOperation.rotate(password: stdin ? readLine() ?? "" : nil), in: directory)
      print(
        """
        The superuser has a new password, which is in \(file.serverFolder(in: directory))/secrets/superuser-password.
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
      let path = try load(directory).serverFolder(in: directory) + "/secrets/ca.crt"
      try perform(SecretOperation.rotate(authority: step.rawValue), in: directory)
      switch step {
      case .start: print("\(path) has both authorities. Give it to all clients, and then run the step switch.")
      case .switch: print("The servers change to the new authority within seconds. Continue with the step finish.")
      case .finish: print("\(path) has only the new authority. Give it to all clients.")
      }
    }
  }

  private static func load(_ directory: String) throws -> ClusterFile {
    guard let file = try ClusterFile.load(from: directory) else {
      throw ControlError("\(directory) contains no cluster; create one with `borealis up`")
    }
    return file
  }
  private static func perform(_ operation: ManagementOperation, in directory: String) throws {
    guard let behind = try ControlClient(directory: directory).perform(operation)["behind"], !behind.isEmpty else {
      return
    }
    tell("warning: these hosts have not received the change yet, and get it when they reach the writer: \(behind)")
  }
}
