import BorealisService
import BorealisSystem
import Foundation

/// Three simulated machines, which are control groups with limits on their memory and on their reads from a disk.
///
/// The memory of a machine includes the kernel's cache of the files that its processes use.
struct LimitedMachines: Sendable {
  /// The groups of one machine, which are the same group with cgroup v2.
  struct Groups: Sendable {
    let memory: String
    let io: String
    var paths: [String] { memory == io ? [memory] : [memory, io] }
  }

  let machines: [Groups]
  /// The groups to which this process returns.
  private let own: Groups
  /// The number of the disk as `MAJOR:MINOR`, or nil if the directory is not on one.
  private let device: String?
  private let isVersion1: Bool = GroupFiles.isVersion1

  /// Throws if this machine cannot provide such machines.
  static func checkRequirements(memoryBytes: UInt64, limitsReads: Bool, in directory: String) throws {
    func require(_ condition: Bool, _ what: String) throws {
      if !condition { throw BenchError("the large- benchmarks require \(what)") }
    }
    try require(geteuid() == 0, "root, because they create control groups; run them with sudo")
    try require(
      GroupFiles.isVersion1 ? ControlGroup.own.memory?.isUnified == false : GroupFiles.hasVersion2Controllers,
      "the memory and I/O controllers; mount both in \(GroupFiles.root), or write `+io +memory` to "
        + "\(GroupFiles.root)/cgroup.subtree_control")
    try require(
      SystemInfo.memoryBytes > 3 * memoryBytes,
      "more than \((3 * memoryBytes) >> 20) MiB of memory; use a lower --large-memory")
    try require(
      !limitsReads || disk(of: directory) != nil,
      "a block device, whose reads they limit; choose a --directory on ext4 or XFS")
    _ = try Program("curl", [])
  }
  private static func disk(of directory: String) -> String? {
    let device: UInt64 = Files.device(of: directory) ?? 0
    let (major, minor): (UInt64, UInt64) = (device >> 8 & 0xfff, device & 0xff | device >> 12 & 0xfff00)
    let path: String = "/sys/dev/block/\(major):\(minor)"
    // The kernel limits only whole disks.
    let text: String? = Files.text(of: path + (Files.exists(path + "/partition") ? "/../dev" : "/dev"))
    return text?.trimmingCharacters(in: .whitespacesAndNewlines)
  }

  /// Runs `body` with new machines, and then removes them, even after an error.
  static func with<T: Sendable>(memoryBytes: UInt64, in directory: String, _ body: (LimitedMachines) async throws -> T)
    async throws -> T
  {
    let all: LimitedMachines = await onThread { LimitedMachines(directory: directory) }
    let result: Result<T, any Error>
    do {
      try await onThread(throwing: { try all.create(memoryBytes: memoryBytes) })
      result = .success(try await body(all))
    } catch { result = .failure(error) }
    await onThread {
      for path in all.machines.flatMap(\.paths) {
        do { try GroupFiles.remove(path) } catch { printToStderr("note: \(error)") }
      }
    }
    return try result.get()
  }
  private init(directory: String) {
    let root: String = GroupFiles.root
    let parents: Groups
    if GroupFiles.isVersion1 {
      let io: String = root + "/blkio" + GroupFiles.ownGroup(of: "blkio")
      parents = Groups(
        memory: ControlGroup.own.memory?.path ?? root + "/memory", io: Files.exists(io) ? io : root + "/blkio")
      own = parents
    } else {
      // The new groups are at the top level, because a group of cgroup v2 that has processes cannot limit its children.
      let path: String = root + GroupFiles.ownGroup(of: "")
      parents = Groups(memory: root, io: root)
      own = Groups(memory: path, io: path)
    }
    machines = (1...3).map { (number: Int) -> Groups in
      let name: String = "/borealis-bench-\(getpid())-\(number)"
      return Groups(memory: parents.memory + name, io: parents.io + name)
    }
    device = Self.disk(of: directory)
  }
  private func create(memoryBytes: UInt64) throws {
    for machine in machines {
      for path in machine.paths { try GroupFiles.create(path) }
      try limitMemory(of: machine, to: memoryBytes)
      // A kernel without swap lacks this file.
      let swap: String = machine.memory + (isVersion1 ? "/memory.swappiness" : "/memory.swap.max")
      if Files.exists(swap) { try GroupFiles.set(swap, to: "0") }
    }
  }
  /// Sets the memory of one machine; blocks.
  func limitMemory(of machine: Groups, to bytes: UInt64) throws {
    try GroupFiles.set(machine.memory + (isVersion1 ? "/memory.limit_in_bytes" : "/memory.max"), to: "\(bytes)")
  }

  /// Runs `body` while this process is on a machine, so that the processes that it starts are there from the start.
  func on<T>(_ machine: Int, _ body: () async throws -> T) async throws -> T {
    func join(_ groups: Groups) async throws {
      try await onThread(throwing: { for path in groups.paths { try GroupFiles.set(path + "/cgroup.procs", to: "0") } })
    }
    let result: Result<T, any Error>
    do {
      try await join(machines[machine])
      result = .success(try await body())
    } catch { result = .failure(error) }
    try await join(own)
    return try result.get()
  }

  /// Limits the reads of each machine, or removes the limit for nil; blocks.
  func limitReads(to limit: (iops: Int, bytesPerSecond: Int)?) throws {
    guard let device else { throw BenchError("cannot limit reads, because the directory is not on a block device") }
    for machine in machines {
      for (unit, value) in [("iops", limit?.iops), ("bps", limit?.bytesPerSecond)] {
        if isVersion1 {
          try GroupFiles.set("\(machine.io)/blkio.throttle.read_\(unit)_device", to: "\(device) \(value ?? 0)")
        } else {
          try GroupFiles.set(machine.io + "/io.max", to: "\(device) r\(unit)=\(value.map { "\($0)" } ?? "max")")
        }
      }
    }
  }

  /// Returns the read requests that each machine has sent to the disk; blocks.
  func diskReads() -> [Double] {
    machines.map { machine in
      let text: String = Files.text(of: machine.io + (isVersion1 ? "/blkio.throttle.io_serviced" : "/io.stat")) ?? ""
      let lines: [Substring] = text.split(separator: "\n").filter { $0.hasPrefix("\(device ?? "") ") }
      return Self.sum(of: ["Read", "rios"], in: lines.joined(separator: "\n"))
    }
  }
  /// Returns the bytes of each machine that the kernel cannot reclaim; blocks.
  func unreclaimableBytes() -> [Double] {
    let keys: [Substring] = isVersion1 ? ["total_rss", "total_shmem"] : ["anon", "shmem"]
    return machines.map { Self.sum(of: keys, in: Files.text(of: $0.memory + "/memory.stat") ?? "") }
  }
  /// Returns the number of processes that the kernel has killed for lack of memory on all machines; blocks.
  func memoryKills() -> Double {
    let file: String = isVersion1 ? "/memory.oom_control" : "/memory.events"
    return machines.map { Self.sum(of: ["oom_kill"], in: Files.text(of: $0.memory + file) ?? "") }.reduce(0, +)
  }
  /// Adds the numbers that follow any of the keys, as in `KEY NUMBER` or `KEY=NUMBER`.
  static func sum(of keys: [Substring], in text: String) -> Double {
    let words: [Substring] = text.split { $0.isWhitespace || $0 == "=" }
    return zip(words, words.dropFirst()).compactMap { keys.contains($0.0) ? Double($0.1) : nil }.reduce(0, +)
  }
}
