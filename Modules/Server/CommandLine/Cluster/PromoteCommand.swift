import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import BorealisSystem

/// `borealis promote`.
struct PromoteCommand: ParsableCommand {
  static let configuration: CommandConfiguration = CommandConfiguration(
    commandName: "promote", abstract: "Make a standby cluster an ordinary cluster that accepts writes.",
    discussion: """
      Shut the source down cleanly first, and keep it down. The command waits until the source's shutdown checkpoint \
      has been replayed as the last record, so that no commit is lost. It then restarts the instance as a primary.

      It refuses while the cluster differs from the source, and lists the differences. Run it before the shutdown to \
      read that list.

      Example:
        borealis promote /srv/shop --password-file superuser-password --accept-differences
      """)
  @Argument(help: "The cluster directory.") var directory: String
  @Flag(help: "Promote although the cluster differs from the source in the ways that the command lists.")
  var acceptDifferences: Bool = false
  @Flag(
    help: """
      Promote even if the source is running or commits may be missing. This implies --accept-differences, and ends the \
      subscriptions.
      """)
  var force: Bool = false
  @Option(
    help: ArgumentHelp(
      """
      The file with the superuser's future password. Without --force, it is required if the superuser has a password \
      on the source. Default: a generated one.
      """, valueName: "file"))
  var passwordFile: String?

  func run() throws {
    let password: String? = try passwordFile.map { path in
      guard let text = Files.text(of: path) else { throw ControlError("cannot read \(path): \(Files.reason())") }
      return String(text.prefix { !$0.isNewline })
    }
    let slot: String? = try ClusterFile.existing(in: directory).standbyOf?.slot
    let operation: ManagementOperation = PromoteOperation.promote(
      isForced: force, acceptsDifferences: acceptDifferences, password: password)
    let results: [String: String] = try ControlClient(directory: directory, duringStart: true)
      .perform(operation) { printToStderr(printable($0)) }
    let position: String = results["position"] ?? ""
    print(
      force
        ? "The cluster accepts writes. It may lack any commit that the source has made after \(position)."
        : "The cluster accepts writes. It has every commit up to the source's shutdown checkpoint at \(position).")
    if !force {
      print("If the source may have run while it was unreachable, compare that position with its pg_controldata.")
    }
    print("Keep the source down, and point the application at this cluster.")
    if let differences = results["differences"]?.split(separator: "\n"), !differences.isEmpty {
      print(printable("It differs from the source:" + differences.map { "\n  - " + $0 }.joined()))
    }
    if let note = results["password"] { print(printable(note)) }
    if password == nil {
      print("`borealis secrets password \(ShellWord.quoted(directory))` prints the superuser's new password.")
    }
    if let slot { print("If you ever start the source again, drop its replication slot \(slot).") }
  }
}

/// The options of `borealis up` that create or repair a standby cluster.
struct StandbyOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Create a read-only cluster that follows this PostgreSQL server as a physical standby, or change the address or \
      the password of its source. With several hosts, it follows the primary. The password comes from PGPASSWORD or \
      ~/.pgpass, and is saved.
      """, valueName: "uri"))
  var standbyOf: String?
  @Option(
    help: ArgumentHelp(
      """
      Use this replication slot, and create it if necessary. The source then keeps WAL for the standby, which can fill \
      its disk. This setting is saved. Default: none.
      """, valueName: "name"))
  var standbySlot: String?
  @Flag(help: "Replace the database of a standby cluster with a new copy of its source. The backup is kept.")
  var copyAgain: Bool = false

  func validate() { if let standbyOf { StandbySetup.hidePassword(in: standbyOf) } }
  /// Gives the options for a new standby cluster their defaults.
  func complete(_ first: inout FirstStartOptions, in directory: String) throws {
    guard standbyOf != nil, try ClusterFile.load(from: directory) == nil else { return }
    (first.engine, first.readers) = (first.engine ?? "postgresql", first.readers ?? 0)
  }
  var setup: StandbySetup { StandbySetup(uri: standbyOf, slot: standbySlot, copiesAgain: copyAgain) }
}
