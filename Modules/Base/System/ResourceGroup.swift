/// A control group that limits the CPU and the memory of one database server.
///
/// This type creates groups only below the group in which this process has started, shown as `OWN` here. That group
/// must be *delegated*, which means that this process may manage it.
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
  /// Moves the processes of a delegated group to `main`, and returns that group, which can then limit its children.
  package static func takeOver(_ own: ControlGroup) throws(SystemError) -> ResourceGroup {
    guard let cpu = own.cpu, let memory = own.memory else {
      throw SystemError(.file, "/proc/self/cgroup", "no hierarchy with the cpu and memory controllers is mounted")
    }
    var root = ResourceGroup(cpu: cpu, memory: memory)
    // In a container, the clusters of an API service share one delegated group, and all but the first start in `main`.
    if root.paths.allSatisfy({ $0.hasSuffix("/" + mainName) }) {
      (root.cpu.path, root.memory.path) = (Files.parent(of: cpu.path), Files.parent(of: memory.path))
    }
    // The root group of a machine must not be taken over. With cgroup v2, only that group lacks `cgroup.type`, and with
    // v1, only that group has `release_agent`.
    for group in [root.cpu, root.memory]
    where group.isUnified ? !Files.exists(group.path + "/cgroup.type") : Files.exists(group.path + "/release_agent") {
      throw SystemError(.file, group.path, "this is the control group of the whole machine; use a container or a unit")
    }
    for (controller, group) in [("cpu", root.cpu), ("memory", root.memory)]
    where group.isUnified && !group.offers(controller[...]) {
      throw SystemError(.file, group.path, "the controller \(controller) has not been delegated to this control group")
    }
    for path in root.paths where mkdir("\(path)/\(mainName)", 0o755) != 0 && errno != EEXIST {
      throw SystemError(.file, path, "cannot create a control group: \(Files.reason())")
    }
    // A process can fork while the others are moved, and its child then remains.
    for _ in 0..<10 where (try? root.enableControllers()) != nil { return root }
    try root.enableControllers()
    return root
  }
  /// Moves all processes to `main`, because a cgroup v2 group that has processes cannot limit its children.
  private func enableControllers() throws(SystemError) {
    for path in paths {
      // The error of a move is ignored, because the process may have exited. If it remains, the next step fails.
      for pid in Files.text(of: path + "/cgroup.procs")?.split(separator: "\n") ?? [] {
        try? Self.write(String(pid), to: "\(path)/\(Self.mainName)/cgroup.procs")
      }
    }
    // One write enables both controllers or neither. The kernel would accept `cpu` alone despite a remaining process.
    let unified = [("+cpu", cpu), ("+memory", memory)].filter(\.1.isUnified)
    guard let path = unified.first?.1.path else { return }
    try Self.write(unified.map(\.0).joined(separator: " "), to: path + "/cgroup.subtree_control")
  }
  private static func write(_ text: String, to path: String) throws(SystemError) {
    let file = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC)
    defer { if file >= 0 { close(file) } }
    guard file >= 0, writeOnce(file, text) else {
      throw SystemError(.file, path, "cannot write '\(text)': \(Files.reason())")
    }
  }

  /// Returns the group for a server without creating it (see `prepare()`), or nil if nothing has been delegated.
  package static func named(_ name: String) -> ResourceGroup? { delegation.withLock { $0.root }?.server(name) }
  /// Returns the group for a server below this delegated group.
  package func server(_ name: String) -> ResourceGroup {
    var group = self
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
  /// Whether a process runs in the group.
  package var hasProcesses: Bool { paths.allSatisfy { !Files.bytes(of: $0 + "/cgroup.procs", bytesMax: 1).isEmpty } }

  private var processorFile: String { cpu.path + (cpu.isUnified ? "/cpu.max" : "/cpu.cfs_quota_us") }
  private var memoryFile: String { memory.path + (memory.isUnified ? "/memory.max" : "/memory.limit_in_bytes") }
  private func setting(processors: Double?) -> String {
    // cgroup v1 refuses a limit above that of an enclosing group.
    let quota = processors.map { min($0, ControlGroup.own.processorLimit ?? $0) }
      .map { "\(max(1000, Int($0 * Double(Self.periodMicroseconds))))" }
    return cpu.isUnified ? "\(quota ?? "max") \(Self.periodMicroseconds)" : quota ?? "-1"
  }
  /// The kernel would round a limit down to whole pages.
  private func setting(memoryBytes: UInt64) -> String {
    "\(memoryBytes - memoryBytes % UInt64(sysconf(Int32(_SC_PAGESIZE))))"
  }

  /// Limits the CPU time to that of a number of processors, or removes the limit for nil.
  package func limit(processors: Double?) throws(SystemError) {
    try Self.write(setting(processors: processors), to: processorFile)
  }
  /// Limits the memory; beyond the limit, the kernel kills the process of the group that uses the most.
  ///
  /// If the group already uses more, cgroup v1 refuses the limit, whereas cgroup v2 kills processes.
  package func limit(memoryBytes: UInt64) throws(SystemError) {
    try Self.write(setting(memoryBytes: memoryBytes), to: memoryFile)
  }
  /// Reads the limits that the kernel applies, and describes how they differ from the given ones, if they do.
  package func difference(processors: Double?, memoryBytes: UInt64) -> String? {
    let settings = [(processorFile, setting(processors: processors)), (memoryFile, setting(memoryBytes: memoryBytes))]
    for (file, wanted) in settings {
      guard let found = Files.text(of: file)?.prefix(while: { $0 != "\n" }) else { return "\(file) cannot be read" }
      if found != wanted { return "\(file) is '\(found)' instead of '\(wanted)'" }
    }
    return nil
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
