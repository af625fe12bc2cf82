/// A control group that limits the CPU and the memory of one database server.
///
/// This type creates groups only below the group in which this process (or its API service) has started, shown as `OWN`
/// here. That group must be *delegated*, which means that this process may manage it.
///
///     OWN/main/                       this process, with the storage nodes and the page caches
///     OWN/server-CLUSTER.INSTANCE/    the processes of one server
package struct ResourceGroup: Equatable, Sendable {
  /// The environment variable with which an operator or a systemd unit declares the delegation.
  package static let variable = "BOREALIS_CGROUP"
  private static let (mainName, periodMicroseconds) = ("main", 100_000)
  private static let delegation = Guarded<(root: ResourceGroup?, obstacle: String?)>(
    (nil, "no control group has been delegated to this process"))

  private var cpu: ControlGroup.Directory
  private var memory: ControlGroup.Directory
  private var paths: [String] { cpu.path == memory.path ? [cpu.path] : [cpu.path, memory.path] }

  /// Why servers get no groups, or nil if they do.
  package static var obstacle: String? { delegation.withLock { $0.obstacle } }

  /// Takes over the group of this process if `BOREALIS_CGROUP` is `delegated`; call it before any server starts.
  package static func acceptDelegation() {
    guard getenv(variable).map({ String(cString: $0) }) == "delegated" else { return }
    let outcome = Result { () throws(SystemError) in try takeOver(ControlGroup.own) }
    delegation.withLock { delegation in
      switch outcome {
      case .success(let root): delegation = (root, nil)
      case .failure(let error): delegation = (nil, "\(error)")
      }
    }
  }
  private static func takeOver(_ own: ControlGroup) throws(SystemError) -> ResourceGroup {
    guard let cpu = own.cpu, let memory = own.memory else {
      throw SystemError(.file, "/proc/self/cgroup", "no hierarchy with the cpu and memory controllers is mounted")
    }
    var root = ResourceGroup(cpu: cpu, memory: memory)
    // A cluster process that the API service has started inherits the service's group `main`. The delegated group is
    // then the parent of this process's group.
    if root.paths.allSatisfy({ $0.hasSuffix("/" + mainName) }) {
      (root.cpu.path, root.memory.path) = (Files.parent(of: cpu.path), Files.parent(of: memory.path))
    }
    // The root group of a machine must not be taken over. With cgroup v2, only that group lacks `cgroup.type`, and with
    // v1, only that group has `release_agent`.
    for group in [root.cpu, root.memory]
    where group.isUnified ? !Files.exists(group.path + "/cgroup.type") : Files.exists(group.path + "/release_agent") {
      throw SystemError(.file, group.path, "this is the control group of the whole machine; use a container or a unit")
    }
    for path in root.paths {
      guard mkdir("\(path)/\(mainName)", 0o755) == 0 || errno == EEXIST else {
        throw SystemError(.file, path, "cannot create a control group: \(Files.reason())")
      }
      // With cgroup v2, a group that distributes resources must have no process of its own, so all processes are moved
      // to `main`. The error of a move is ignored, because the process may have exited. If a process does remain,
      // enabling the controllers below fails.
      for pid in Files.text(of: path + "/cgroup.procs")?.split(separator: "\n") ?? [] {
        try? write(String(pid), to: "\(path)/\(mainName)/cgroup.procs")
      }
    }
    for (controller, group) in [("cpu", root.cpu), ("memory", root.memory)] where group.isUnified {
      try write("+" + controller, to: group.path + "/cgroup.subtree_control")
    }
    return root
  }
  private static func write(_ text: String, to path: String) throws(SystemError) {
    let file = open(path, O_WRONLY | O_CLOEXEC)
    defer { if file >= 0 { close(file) } }
    guard file >= 0, writeOnce(file, text) else {
      throw SystemError(.file, path, "cannot write '\(text)': \(Files.reason())")
    }
  }

  /// Returns the group for a server without creating it (see `prepare()`), or nil if nothing has been delegated.
  package static func named(_ name: String) -> ResourceGroup? {
    guard var group = delegation.withLock({ $0.root }) else { return nil }
    // Without the prefix, the group of an instance `max` in a cluster `cpu` would collide with the kernel's `cpu.max`.
    group.cpu.path += "/server-" + name
    group.memory.path += "/server-" + name
    return group
  }
  /// Creates the group if it is missing, and returns the files through which a process joins it.
  ///
  /// A server starts without its group if that cannot be created, and `limit` then reports the failure.
  @discardableResult
  package func prepare() -> [String] {
    paths.filter { mkdir($0, 0o755) == 0 || errno == EEXIST }.map { $0 + "/cgroup.procs" }
  }
  /// Removes the group unless it still has a process.
  package func remove() { for path in paths { rmdir(path) } }

  /// Limits the CPU time to that of a number of processors, or removes the limit for nil.
  package func limit(processors: Double?) throws(SystemError) {
    // cgroup v1 refuses a limit above that of an enclosing group.
    let quota = processors.map { min($0, ControlGroup.own.processorLimit ?? $0) }
      .map { "\(max(1000, Int($0 * Double(Self.periodMicroseconds))))" }
    guard cpu.isUnified else { return try Self.write(quota ?? "-1", to: cpu.path + "/cpu.cfs_quota_us") }
    try Self.write("\(quota ?? "max") \(Self.periodMicroseconds)", to: cpu.path + "/cpu.max")
  }
  /// Limits the memory; beyond the limit, the kernel kills the process of the group that uses the most.
  package func limit(memoryBytes: UInt64) throws(SystemError) {
    try Self.write("\(memoryBytes)", to: memory.path + (memory.isUnified ? "/memory.max" : "/memory.limit_in_bytes"))
  }
  /// The time for which the CPU limit has kept processes from running, summed over all processors.
  package var throttledNanoseconds: UInt64 {
    (cpu.isUnified
      ? cpu.counter("throttled_usec", in: "cpu.stat").map { $0 * 1000 } : cpu.counter("throttled_time", in: "cpu.stat"))
      ?? 0
  }
  /// The number of processes that the kernel has killed in this group for lack of memory.
  package var memoryKills: UInt64 {
    memory.counter("oom_kill", in: memory.isUnified ? "memory.events" : "memory.oom_control") ?? 0
  }
}

private func writeOnce(_ file: Int32, _ text: String) -> Bool { write(file, text, text.utf8.count) == text.utf8.count }
