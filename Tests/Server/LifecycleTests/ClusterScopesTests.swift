import BorealisClusterDirectory
import BorealisLifecycle
import BorealisSystem
import Foundation
import Testing

@Suite struct ClusterScopesTests {
  private static let unit = "/a.slice/borealis-serve@rds.service"

  /// Describes a machine on which the service runs in `unit`, and the group `limited` has a memory limit.
  private func machine(
    systemd: String? = "systemd 252 (252.38-1~deb12u1)\n+PAM +AUDIT", isRoot: Bool = true, isUnified: Bool = true,
    limited: String = "/a.slice"
  ) throws -> ClusterScopes.Machine {
    let root = NSTemporaryDirectory() + UUID().uuidString
    try FileManager.default.createDirectory(atPath: root + Self.unit, withIntermediateDirectories: true)
    defer { Files.removeAll(root) }
    try "4096\n".write(toFile: root + limited + "/memory.max", atomically: false, encoding: .utf8)
    let (controllers, kind) = isUnified ? ("", "cgroup2 cgroup2 rw") : ("cpu,memory", "cgroup cgroup rw,cpu,memory")
    let group = ControlGroup(membership: "0:\(controllers):\(Self.unit)\n", mounts: "1 2 0:3 / \(root) rw - \(kind)\n")
    return ClusterScopes.Machine(isRoot: isRoot, systemd: systemd, group: group)
  }

  @Test func aMachineThatCannotEnforceSizesIsRefusedWithItsReason() throws {
    let refused = [
      (try machine(systemd: nil), "systemd does not manage"),
      (try machine(systemd: "systemd 249 (249.11-0ubuntu3)"), "systemd 249 is too old"),
      (try machine(isRoot: false), "not root"), (try machine(isUnified: false), "cgroup v1"),
      (try machine(limited: Self.unit), "would leave borealis-serve@rds.service"),
    ]
    for (machine, reason) in refused {
      let error = #expect(throws: ControlError.self) { try ClusterScopes(on: machine) }
      #expect(error.map { "\($0)" }?.contains(reason) == true)
    }
  }

  @Test(arguments: ["252", "254", "258~rc1"]) func eachStartHasAScopeOfItsOwn(version: String) throws {
    let scopes = try ClusterScopes(on: machine(systemd: "systemd \(version) (\(version))"))
    let directory = "/srv/$HOME/clusters/cluster-A é"
    let (first, second) = (
      scopes.program("/bin/borealis", ["up", directory], for: directory), scopes.program("/bin/sh", [], for: directory)
    )
    #expect(first.arguments.suffix(4) == ["--", "/bin/borealis", "up", directory])
    #expect(first.arguments.contains("--expand-environment=no") == (version != "252"))
    #expect(first.arguments.contains("--property=Before=borealis-serve@rds.service"))
    #expect(first.environment.last == "BOREALIS_CGROUP=delegated")
    let units = [first, second].flatMap(\.arguments).filter { $0.hasPrefix("--unit=borealis-cluster-A-") }
    #expect(Set(units).count == 2)
  }
}
