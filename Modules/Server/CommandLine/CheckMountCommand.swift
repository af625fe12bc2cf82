import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// `borealis check-mount`, with which the systemd units wait until the disk of their data directory is mounted.
///
/// A unit creates its data directory if that is missing. If the disk were merely not mounted, the unit would therefore
/// start an empty cluster, storage node or etcd member.
struct CheckMountCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "check-mount", abstract: "Fail if the file system that held a directory is not mounted.",
    shouldDisplay: false)

  @Argument(help: "The data directory, which need not exist.") var directory: String
  @Option(help: "The directory in which the mount points are recorded.") var records = "/etc/borealis/mounts.d"
  @Option(help: "The number of seconds to wait for the file system.") var wait: UInt16 = 30

  func run() throws {
    let name = directory.split(separator: "/").last ?? "root"
    // An error is ignored, because a unit must also start if /etc is read-only.
    if !Files.exists(records) { try? Files.makeDirectory(records, mode: 0o700) }
    let mount = MountGuard(directory, record: "\(records)/\(name)")
    let deadline = ContinuousClock.now + .seconds(wait)
    if wait > 0, let problem = mount.problem() { printToStderr("waiting up to \(wait) s: \(problem)") }
    while let problem = mount.problem() {
      guard ContinuousClock.now < deadline else { throw ControlError(problem) }
      ThreadSignal().wait(milliseconds: 200)
    }
    if let warning = mount.warning { printToStderr("warning: \(warning)") }
  }
}
