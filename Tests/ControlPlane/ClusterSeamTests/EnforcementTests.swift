import Borealis
import BorealisSystem
import Foundation
import Testing

/// Checks what is written to a cgroup v2 hierarchy, which consists of ordinary files here.
///
/// The parts named `cgroup-v2-…` check how the kernel responds.
@Suite final class EnforcementTests {
  private let root = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
  private let (small, large) = (InstanceCapacity(acu: 1), InstanceCapacity(acu: 4))

  init() throws {
    for folder in ["main", "server-a"] {
      try FileManager.default.createDirectory(atPath: "\(root)/unit/\(folder)", withIntermediateDirectories: true)
    }
    let empty = ["cgroup.subtree_control", "main/cgroup.procs", "server-a/cgroup.procs"]
    for file in empty + ["cgroup.type", "server-a/cpu.max", "server-a/memory.max"] { try write("", to: file) }
    try write("cpu memory pids\n", to: "cgroup.controllers")
    try write("41\n", to: "cgroup.procs")
  }
  deinit { Files.removeAll(root) }

  private func write(_ text: String, to file: String) throws {
    try text.write(toFile: "\(root)/unit/\(file)", atomically: false, encoding: .utf8)
  }
  private func read(_ file: String) -> String? { Files.text(of: "\(root)/unit/\(file)") }
  private func takeOver(from group: String = "/unit") throws -> ResourceGroup {
    try ResourceGroup.takeOver(
      ControlGroup(membership: "0::\(group)\n", mounts: "1 2 0:3 / \(root) rw - cgroup2 cgroup2 rw\n"))
  }
  private func runningServer(_ capacity: InstanceCapacity) throws -> InstanceResources {
    let resources = InstanceResources(group: try takeOver().server("a"))
    resources.begin(capacity, within: capacity...capacity)
    try write("42\n", to: "server-a/cgroup.procs")
    resources.enforce()
    return resources
  }

  @Test(arguments: ["/unit", "/unit/main"]) func processesLeaveTheGroupThatLimitsItsChildren(start: String) throws {
    _ = try takeOver(from: start)
    #expect(read("main/cgroup.procs") == "41" && read("cgroup.subtree_control") == "+cpu +memory")
  }

  @Test func aMissingControllerIsNamedBeforeAnythingChanges() throws {
    try write("cpu cpuset pids\n", to: "cgroup.controllers")
    let error = #expect(throws: SystemError.self) { try self.takeOver() }
    #expect(error?.detail.contains("controller memory") == true)
    #expect(read("main/cgroup.procs") == "" && read("cgroup.subtree_control") == "")
  }

  @Test func aChangedLimitIsReportedAndRestored() throws {
    let resources = try runningServer(small)
    for (file, wanted) in [("server-a/cpu.max", "25000 100000"), ("server-a/memory.max", "2147483648")] {
      #expect(read(file) == wanted && resources.problem == nil)
      try write("max\n", to: file)
      #expect(resources.problem?.hasSuffix("\(file) is 'max' instead of '\(wanted)'") == true)
      resources.enforce()
      #expect(read(file) == wanted && resources.problem == nil)
    }
  }

  @Test func aFailureIsReportedOnlyWhileItLasts() throws {
    let resources = try runningServer(small)
    unlink(root + "/unit/server-a/memory.max")
    resources.enforce()
    #expect(resources.problem?.contains("cannot write") == true)
    try write("max\n", to: "server-a/memory.max")
    resources.enforce()
    #expect(resources.problem == nil)
  }

  @Test func aServerOutsideItsGroupIsReported() throws {
    let resources = try runningServer(small)
    try write("", to: "server-a/cgroup.procs")
    resources.enforce()
    #expect(resources.problem?.contains("outside its control group") == true)
  }

  @Test func theMemoryLimitIsNotLoweredBeforeTheFormerServerHasEnded() throws {
    let resources = try runningServer(large)
    resources.begin(small, within: small...small)
    #expect(read("server-a/memory.max") == "\(large.memory.value)" && resources.problem == nil)
    resources.enforce()
    #expect(read("server-a/memory.max") == "\(small.memory.value)" && resources.problem == nil)
  }
}
