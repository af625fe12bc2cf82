import Borealis
import BorealisEtcd
import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// The process of a machine's etcd member, in a service or in a multi-host cluster; all calls block.
package struct EtcdProcess: Sendable {
  private let process: ChildProcess
  private let lines: Guarded<[String]> = Guarded([])

  /// The address at which clients reach the member that `borealis join` configures on a machine.
  package static func endpoint(on host: String) -> String { address(host, MachineIdentity.Port.etcd) }
  package static func peerURL(on host: String) -> String { "https://" + address(host, MachineIdentity.Port.etcdPeers) }

  /// Starts etcd with the `variables` of `borealis join`, which `settings` override.
  ///
  /// etcd 3.7 ignores the experimental name of one option, and 3.6 refuses both names together, so that option is named
  /// as the installed version expects. The unit `borealis-etcd@` does the same.
  package init(at path: String, variables: [String], settings: [String]) throws {
    let version: [String] = try ChildProcess.run(
      Program(path: "/bin/sh", arguments: ["-c", #""$0" --version | head -n 1"#, path]), milliseconds: 30_000,
      failing: SystemError.self)
    let isOld: Bool = version.contains { $0.contains(/Version: 3\.[0-5]\./) }
    let names: [Substring] = settings.map { $0.prefix { $0 != "=" } }
    let kept: [String] = variables.filter { !names.contains($0.prefix { $0 != "=" }) }.map {
      isOld ? $0 : $0.replacing("ETCD_EXPERIMENTAL_PEER_SKIP_", with: "ETCD_PEER_SKIP_")
    }
    process = try ChildProcess(
      Program(path: path, arguments: [], environment: kept + settings), failing: SystemError.self,
      onLine: { [lines] line in lines.withLock { $0 = $0.suffix(4) + [line] } })
  }

  package var isRunning: Bool { process.ending == nil }
  package var lastLines: [String] { lines.withLock { $0 } }
  package func stop() {
    for signal in [SIGTERM, SIGKILL] where isRunning {
      _ = process.signal(signal)
      _ = process.waitForEnd(milliseconds: 5000)
    }
  }
}

#if Etcd
  extension EtcdMembership {
    /// Makes `host` a member in place of the machines `former`, and returns the settings of its first start.
    package func admit(_ name: String, on host: String, replacing former: [String], limit: Int) throws -> [String] {
      let urls: [String] = former.map(EtcdProcess.peerURL)
      if let settings = try replace(urls, by: name, at: EtcdProcess.peerURL(on: host), limit: limit) { return settings }
      throw ControlError("another machine has the etcd member of this zone")
    }
  }
#endif
