import ArgumentParser
import BorealisClusterDirectory
import BorealisService

/// `borealis claim`.
struct ClaimCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "claim", abstract: "Declare a refused directory to be the original cluster, or a separate copy.",
    discussion: """
      A cluster does not start if its directory is a copy of one that still exists, if its backup has later commits, \
      or if it was replaced, moved or salvaged. This command ends that refusal, and does not start the cluster.

      As the original, the cluster keeps its ports and continues its backup, unless that has later commits. The \
      directory from which it was copied, or which has replaced it, must be stopped, and no longer starts afterwards.

      As a copy, the cluster gets its own ports and backup, and does not act on behalf of the original. It must have \
      its own copy of all storage nodes.

      A volume on other machines that was rolled back needs --leave-backup. Its hosts may keep running.

      Examples:
        borealis claim /mnt/new/orders --as original
        borealis claim /srv/orders-test --as copy
      """)
  enum Role: String, ExpressibleByArgument, CaseIterable { case original, copy }

  @Argument(help: "The cluster directory.") var directory: String
  @Option(name: .customLong("as"), help: "What the directory is from now on.") var role: Role
  @Option(help: ArgumentHelp("Continue without the later commits of this backup.", valueName: "identifier"))
  var leaveBackup: String?

  func validate() throws {
    guard leaveBackup == nil || role == .original else { throw ValidationError("--leave-backup needs --as original") }
  }
  func run() throws {
    if let leaveBackup {
      print(try RollbackGuard.waive(leaveBackup, in: directory))
      CommandAudit(in: directory)?.add("succeeded", "borealis claim --as original --leave-backup \(leaveBackup)")
      return
    }
    let notes: [String] =
      try role == .original ? DirectoryClaim.makeOriginal(directory) : DirectoryClaim.makeCopy(directory)
    CommandAudit(in: directory)?.add("succeeded", "borealis claim --as \(role.rawValue)")
    print("\(directory) is now \(role == .original ? "the original" : "a separate cluster"), and can be started.")
    for note in notes { print(note) }
  }
}
