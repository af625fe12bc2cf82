import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// Starts the process of each cluster in a systemd scope of its own, in which that process enforces its instance sizes.
///
///     system-borealis\x2dserve.slice/
///       borealis-serve@NAME.service/                  the service
///       system-borealis\x2dserve-clusters.slice/
///         borealis-CLUSTER-NUMBER.scope/              delegated to the cluster's process (see `ResourceGroup`)
///
/// The service's own unit is not delegated. With cgroup v2, a group that limits its children cannot receive a process,
/// so systemd could not restart that unit while its clusters run. systemd also removes a scope with all its groups when
/// the last process has ended, even after a crash.
///
/// Sources: systemd-run(1), systemd.scope(5), and systemd's document "Control Group APIs and Delegation".
package struct ClusterScopes: Sendable {
  /// What a machine offers to this process.
  package struct Machine: Sendable {
    package var isRoot: Bool
    /// The output of `systemd-run --version`, or nil if systemd does not manage the machine.
    package var systemd: String?
    package var group: ControlGroup

    package init(isRoot: Bool, systemd: String?, group: ControlGroup) {
      (self.isRoot, self.systemd, self.group) = (isRoot, systemd, group)
    }
  }
  /// The first version in which a scope can be told to survive when the kernel kills one process for lack of memory.
  private static let versionMin = 252
  private static let launcher = "/usr/bin/systemd-run"
  private static let current = Guarded<ClusterScopes?>(nil)
  /// The scopes for the clusters that this process starts, or nil if they stay in its control group.
  static var enabled: ClusterScopes? { current.withLock { $0 } }

  private let version: Int
  /// The unit of this process, or nil if it does not run in a service unit.
  private let unit: String?

  /// Throws if sizes cannot be enforced on a machine.
  package init(on machine: Machine) throws(ControlError) {
    guard let words = machine.systemd?.split(whereSeparator: \.isWhitespace),
      let version = words.dropFirst().first.flatMap({ Int($0.prefix(while: \.isNumber)) })
    else {
      throw Self.refusal("systemd does not manage this machine", "set BOREALIS_CGROUP=delegated in a container instead")
    }
    guard version >= Self.versionMin else {
      throw Self.refusal("systemd \(version) is too old", "upgrade to systemd \(Self.versionMin) or later")
    }
    guard machine.isRoot else { throw Self.refusal("this process is not root", "run the service as root") }
    guard let own = machine.group.memory, own.isUnified, machine.group.cpu?.isUnified == true else {
      throw Self.refusal("this machine uses cgroup v1", "boot it with systemd.unified_cgroup_hierarchy=1")
    }
    // The process is in `main` if the operator has delegated the unit with `DelegateSubgroup=main`.
    let path = own.path.hasSuffix("/main") ? Files.parent(of: own.path) : own.path
    guard !machine.group.limitingPaths.contains(path) else {
      throw Self.refusal(
        "the clusters would leave \(Self.name(of: path)), and escape its limit on CPU or memory",
        "set that limit on the unit's slice instead")
    }
    self.version = version
    unit = path.hasSuffix(".service") ? String(Self.name(of: path)) : nil
  }
  private static func refusal(_ reason: String, _ remedy: String) -> ControlError {
    ControlError("instance sizes cannot be enforced, because \(reason); \(remedy), or remove --enforce-sizes")
  }
  private static func name(of path: String) -> Substring { path.split(separator: "/").last ?? "" }

  /// Gives a scope to every cluster that this process starts from now on, or throws if that cannot work; blocks.
  package static func enable() throws(ControlError) {
    let hasSystemd = Files.exists("/run/systemd/system") && Files.isExecutable(launcher)
    let version = hasSystemd ? try output(of: Program(path: launcher, arguments: ["--version"])) : nil
    let scopes = try ClusterScopes(on: Machine(isRoot: geteuid() == 0, systemd: version, group: .own))
    // A trial shows whether systemd accepts all properties, and whether the kernel has both controllers.
    let script = #"cat "/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/cgroup.controllers""#
    let controllers = try output(of: scopes.program("/bin/sh", ["-c", script], for: "trial"))
      .split(whereSeparator: \.isWhitespace)
    for controller in ["cpu", "memory"] where !controllers.contains(controller[...]) {
      throw refusal("systemd cannot delegate the controller \(controller)", "enable that controller in the kernel")
    }
    current.withLock { $0 = scopes }
  }
  private static func output(of program: Program) throws(ControlError) -> String {
    do {
      return try ChildProcess.run(program, milliseconds: 120_000, failing: SystemError.self).joined(separator: "\n")
    } catch { throw refusal("\(error.subject) failed (\(error.detail))", "correct that or upgrade systemd") }
  }

  /// Returns a program that enters a new scope, and then becomes the program at `path` with the same process ID.
  package func program(_ path: String, _ arguments: [String], for directory: String) -> Program {
    let name = String(Self.name(of: directory).filter { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") })
    // The number is needed because the scope of the cluster's previous process may not have been removed yet.
    let number = UInt32.random(in: 0...UInt32.max)
    var options = ["--scope", "--quiet", "--collect", "--unit=borealis-\(name.prefix(100))-\(number).scope"]
    // In one slice, all clusters together have the same CPU weight as the service, which may run their storage nodes.
    options += ["--slice-inherit", "--slice=clusters", "--description=Borealis cluster in \(directory)"]
    if version >= 254 { options.append("--expand-environment=no") }
    // Units stop in the reverse order. At a shutdown, the service therefore moves its instances to other machines
    // before the scopes stop, and the clusters complete their backups while the network still works.
    var properties = ["Delegate=cpu memory", "OOMPolicy=continue", "TasksMax=infinity"]
    properties.append("After=network-online.target nss-lookup.target local-fs.target remote-fs.target")
    if let unit { properties.append("Before=\(unit)") }
    return .inheriting(
      Self.launcher, options + properties.map { "--property=\($0)" } + ["--", path] + arguments,
      adding: ["\(ResourceGroup.variable)=delegated"])
  }
  /// Returns whether a process that `program` has started is still waiting for its scope.
  static func isWaiting(_ process: pid_t) -> Bool {
    Files.target(of: "/proc/\(process)/exe").map(SystemInfo.programPath) == launcher
  }
}
