import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// The Debian package's services that run one cluster or one service on this machine.
///
/// The etcd member is not among them, because its program belongs to another package. All calls block.
struct SystemdServices {
  /// The units, beginning with the one that runs the cluster directory.
  let units: [String]

  init(_ templates: [String], directory: String) {
    let name = URL(fileURLWithPath: directory).standardizedFileURL.lastPathComponent
    units = templates.map { "\($0)@\(name).service" }
  }

  /// Returns the unit's main process, or nil if it has none.
  func process(of unit: String) throws(ControlError) -> Int32? {
    Int32(try property("MainPID", of: unit)).flatMap { $0 > 0 ? $0 : nil }
  }
  /// Returns the release of the program that a restart would run.
  func installedRelease() throws(ControlError) -> String { try Self.run([try program(of: units[0]), "--version"]) }
  /// Returns the running units whose program has been replaced since they started.
  func outdated() throws(ControlError) -> [String] {
    var found: [String] = []
    for unit in units {
      guard let process = try process(of: unit) else { continue }
      let path = try program(of: unit)
      var (running, installed) = (stat(), stat())
      guard stat(path, &installed) == 0 else { throw ControlError("\(path) cannot be read: \(Files.reason())") }
      guard stat("/proc/\(process)/exe", &running) == 0 else {
        if errno == ENOENT || errno == ESRCH { continue }
        throw ControlError("the process of \(unit) cannot be inspected: \(Files.reason()); run the command as root")
      }
      if (running.st_dev, running.st_ino) != (installed.st_dev, installed.st_ino) { found.append(unit) }
    }
    return found
  }
  /// Queues the restarts, which systemd completes even if this process ends, in the order that the unit files specify.
  func restart(_ units: [String]) throws(ControlError) {
    _ = try Self.run(["systemctl", "restart", "--no-block"] + units)
  }

  private func program(of unit: String) throws(ControlError) -> String {
    let words = try property("ExecStart", of: unit).split(separator: " ")
    guard let path = words.first(where: { $0.hasPrefix("path=") })?.dropFirst("path=".count) else {
      throw ControlError("systemd has no unit \(unit); install the Debian package, or restart the services yourself")
    }
    return String(path)
  }
  private func property(_ name: String, of unit: String) throws(ControlError) -> String {
    try Self.run(["systemctl", "show", "--value", "--property=\(name)", unit])
  }
  private static func run(_ words: [String]) throws(ControlError) -> String {
    do {
      // systemctl prints warnings, for example about changed units, before its result, so only the last line is
      // returned.
      let program = Program.inheriting("/usr/bin/env", words)
      return try ChildProcess.run(program, milliseconds: 120_000, failing: SystemError.self).last ?? ""
    } catch { throw ControlError("`\(words.joined(separator: " "))` failed: \(error.detail)") }
  }
}
