import Borealis
import BorealisSystem
import Foundation

/// The first process of an instance's PostgreSQL server, stopped by a signal.
struct HungServer: Sendable {
  private let instance: InstanceIdentifier
  private let process: pid_t

  /// Stops the server of an instance of a cluster in this process.
  @discardableResult init(_ instance: InstanceIdentifier) async throws {
    guard let process = await onThread({ Self.process(of: instance) }), kill(process, SIGSTOP) == 0 else {
      throw BenchError("could not find the server process of \(instance)")
    }
    self.instance = instance
    self.process = process
  }

  /// Lets the server go on, unless its cluster has ended it.
  func wake() async {
    if await onThread({ Self.process(of: instance) }) == process { kill(process, SIGCONT) }
  }

  /// The descendant that has the instance's name among its arguments: other clusters may use that name, too.
  private static func process(of instance: InstanceIdentifier) -> pid_t? {
    ProcessTree.descendants(of: getpid()).first { process in
      guard let line = FileManager.default.contents(atPath: "/proc/\(process)/cmdline") else { return false }
      return line.split(separator: 0).contains(Data("cluster_name=\(instance.name)".utf8))
    }
  }
}
