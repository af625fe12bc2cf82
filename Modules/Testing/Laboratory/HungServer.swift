import Borealis
import BorealisSystem
import Foundation

/// The postmaster of an instance, suspended with SIGSTOP.
struct HungServer: Sendable {
  private let instance: InstanceIdentifier
  private let process: pid_t

  /// Suspends the postmaster of an instance whose cluster runs in this process.
  @discardableResult init(_ instance: InstanceIdentifier) async throws {
    guard let process = await onThread({ Self.process(of: instance) }), kill(process, SIGSTOP) == 0 else {
      throw BenchError("could not find the server process of \(instance)")
    }
    self.instance = instance
    self.process = process
  }

  /// Resumes the postmaster, unless the cluster has killed it.
  func wake() async {
    if await onThread({ Self.process(of: instance) }) == process { kill(process, SIGCONT) }
  }

  /// Finds the postmaster among this process's descendants only, because a cluster in another process may have an
  /// instance of the same name.
  private static func process(of instance: InstanceIdentifier) -> pid_t? {
    ProcessTree.descendants(of: getpid()).first { process in
      guard let line = FileManager.default.contents(atPath: "/proc/\(process)/cmdline") else { return false }
      return line.split(separator: 0).contains(Data("cluster_name=\(instance.name)".utf8))
    }
  }
}
