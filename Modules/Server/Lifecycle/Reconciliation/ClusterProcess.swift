import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation

/// Controls the `borealis up` process of a cluster directory; all calls block.
///
/// That process need not be a child of this process. It is found through the `ClusterLease`, a lock file in the
/// directory that the process holds while it runs.
package struct ClusterProcess: Sendable {
  /// The time after which a process that does not reply counts as unresponsive.
  private static let replySeconds = 15
  let directory: String

  /// Whether the directory's control socket leads to a process on another machine.
  private let isRemote: Bool

  package init(directory: String, isRemote: Bool = false) {
    self.directory = directory
    self.isRemote = isRemote
  }

  private var pid: Int32? { if case .held(let pid) = platform.processState(in: directory) { pid } else { nil } }
  var exists: Bool { pid != nil }

  func observe() -> ClusterObservation.Process {
    switch isRemote ? .held(process: 0) : platform.processState(in: directory) {
    case .none: return .absent(wasKilled: false)
    case .left: return .absent(wasKilled: true)
    case .held: break
    }
    let began = platform.now
    let found = try? platform.send(.status, to: directory, within: Self.replySeconds)
    return found.map { .running($0) }
      ?? (platform.now - began >= .seconds(Self.replySeconds - 1) ? .unresponsive : .changing)
  }
  func send(_ request: ManagementRequest) throws {
    try ControlClient(directory: directory).ask(ControlRequest(request))
  }
  @discardableResult
  func perform(_ operation: ManagementOperation) throws -> [String: String] {
    try platform.perform(operation, in: directory)
  }

  /// Runs `body` while no process can start the cluster.
  func whileAbsent(_ body: () throws -> Void) throws {
    var lease: ClusterLease?
    // Retry, because `observe` and `exists` briefly take the lease's file lock to test whether it is held.
    for _ in 0..<20 where lease == nil {
      lease = try ClusterLease.take(directory)
      if lease == nil { Thread.sleep(forTimeInterval: 0.01) }
    }
    guard let lease else { throw ControlError("a process has started to run the cluster in \(directory)") }
    try withExtendedLifetime(lease, body)
  }

  /// Starts the process in a session of its own, and waits until it takes requests or `isWanted` returns false.
  package func start(program: String, options: [String] = ["--existing"], while isWanted: () -> Bool) throws {
    try platform.startProcess(in: directory, program: program, options: options, while: isWanted)
  }

  /// Asks the process to stop gracefully, and returns whether it has ended in time.
  func stop(seconds: Int) -> Bool {
    // If the request fails, the process keeps running and the result is false.
    _ = try? platform.send(.stop, to: directory, within: Self.replySeconds)
    return waitUntil(seconds: seconds) { !exists }
  }
  /// Kills the process, which loses no acknowledged commit.
  func kill() throws(ControlError) {
    if let pid, pid > 0 { platform.kill(process: pid) }
    guard waitUntil(seconds: 30, { !exists }) else { throw ControlError("its process has not ended after SIGKILL") }
  }

  /// Returns the `borealis up DIR --existing` processes whose `DIR` satisfies `isIncluded`, even if `DIR` was deleted.
  static func all(where isIncluded: (String) -> Bool) -> [Int32] {
    Files.names(in: "/proc").compactMap { Int32($0) }.filter { pid in
      let arguments = Files.bytes(of: "/proc/\(pid)/cmdline", bytesMax: 4096).split(separator: 0).map {
        String(decoding: $0, as: UTF8.self)
      }
      return arguments.count == 4 && arguments[1] == "up" && arguments[3] == "--existing" && isIncluded(arguments[2])
    }
  }
  /// Ends any process that still runs the cluster although its directory was deleted.
  ///
  /// SIGTERM is tried first, so that the process can archive its last commits.
  func endOrphan() throws(ControlError) {
    func orphans() -> [Int32] { Self.all { $0 == directory } }
    for signal in [SIGTERM, SIGKILL] {
      for pid in orphans() { _ = ProcessTree.signal(pid, signal) }
      if waitUntil(seconds: 120, { orphans().isEmpty }) { return }
    }
    throw ControlError("its former process has not ended after SIGKILL")
  }

  /// Unmounts whatever a killed process has left mounted below `path`, and then deletes the file tree.
  func remove(_ path: String) throws(ControlError) {
    for mount in mounts(below: path) {
      let program = Program(path: "/usr/bin/env", arguments: ["fusermount3", "-u", "-z", mount])
      // A failed unmount is detected below.
      _ = try? ChildProcess.run(program, milliseconds: 10_000, failing: SystemError.self)
    }
    if let mount = mounts(below: path).first { throw ControlError("\(mount) is still mounted; unmount it") }
    Files.removeAll(path)
    guard !Files.exists(path) else { throw ControlError("\(path) could not be removed; check its permissions") }
  }
  private func mounts(below path: String) -> [String] {
    let prefix = URL(fileURLWithPath: path).resolvingSymlinksInPath().path + "/"
    let lines = Files.text(of: "/proc/self/mounts", bytesMax: 64 << 20)?.split(separator: "\n") ?? []
    return lines.compactMap { $0.split(separator: " ").dropFirst().first?.replacingOccurrences(of: "\\040", with: " ") }
      .filter { $0.hasPrefix(prefix) }
  }
}
