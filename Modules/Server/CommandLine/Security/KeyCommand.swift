import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisEncryption
import BorealisLifecycle
import BorealisService

/// `borealis key`.
struct KeyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "key", abstract: "Create, check and rotate the key that encrypts a cluster at rest.",
    discussion: """
      A key is \(KeyName.forms).

      Examples:
        borealis key create /etc/orders.key
        borealis up /srv/orders --key file:/etc/orders.key
        borealis key rotate /srv/orders --to vault:transit/orders
      """,
    subcommands: [Create.self, Check.self, Rotate.self, KeyStatusCommand.self, NoCommand<KeyCommand>.self],
    defaultSubcommand: NoCommand<KeyCommand>.self)

  struct Create: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "create", abstract: "Create a file with a random key.")
    @Argument(help: "The new file, which must be outside the cluster's directory and its backup.") var file: String

    func run() throws {
      let key = try FileKey.create(at: String(file.trimmingPrefix("file:")))
      print(
        """
        Created the key \(try KeyName.normalized(key.name)).
        Keep a copy in a safe place: without it, neither the cluster nor its backups can be read.
        """)
    }
  }

  struct Check: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "check", abstract: "Check now that the key of a cluster opens its data.")
    @Argument(help: "The cluster directory.") var directory: String

    func run() throws {
      let file = try ClusterFile.existing(in: directory)
      guard let key = file.key else { throw ControlError("the cluster in \(directory) is not encrypted") }
      if ControlClient.isRunning(directory) {
        _ = try ControlClient(directory: directory).perform(SecurityOperation.checkKey)
      } else {
        try file.checkKey(in: directory)
        try file.keyring()?.prepare()
      }
      print("The key \(key) works.")
    }
  }

  struct Rotate: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "rotate", abstract: "Wrap the data keys of a running cluster with another key or key version.",
      discussion: """
        No data is rewritten, so the command takes seconds at any size. Without --to, it uses the newest version of a \
        key in KMS or Vault. A key file must exist under the same path on every machine of the cluster. Each Region \
        has a key of its own. If the command is interrupted, run it again.
        """)
    @Argument(help: "The directory of the running cluster.") var directory: String
    @Option(help: ArgumentHelp("The new key: \(KeyName.forms).", valueName: "key")) var to: String?

    func run() throws {
      let isManaged: Bool = ControlClient.isManaged(directory)
      guard !ServiceCheck.isService(directory), !isManaged || to == nil && ControlClient.isRunning(directory) else {
        throw ControlError(
          "`borealis serve` manages this cluster or directory, and follows a new version of a key by itself. For "
            + "another key, restart it with the new --key, and the former one as --other-key. `borealis key status` "
            + "shows the progress")
      }
      let operation = SecurityOperation.rotateKey(to: try to.map(KeyName.normalized))
      let results = try ControlClient(directory: directory).perform(operation)
      let key = results["key"] ?? ""
      print(
        """
        The data keys of the cluster and of its current backup are now wrapped by \(key).
        Keep the former key for as long as you keep earlier copies of the directory or of snapshots.
        A clone or a restored cluster also needs it until `borealis status` no longer names its source's backup.
        """)
      if let behind = results["behind"], !behind.isEmpty {
        printToStderr(
          "warning: these still need the former key at their next start, and change to the new one then: \(behind)")
      }
      if let holds = results["holds"], !holds.isEmpty, key != results["previous"] {
        printToStderr(
          "warning: these clusters read the backup, so start them with --other-key \(key) from now on: \(printable(holds))"
        )
      }
    }
  }
}
