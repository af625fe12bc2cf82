/// The control groups of a process, which determine the CPU and memory limits of its container or systemd unit.
///
/// Source: the kernel's documents "Control Group v2", "CFS Bandwidth Control" and "Memory Resource Controller".
package struct ControlGroup: Sendable {
  /// The directory of the process's group for one cgroup controller, such as `cpu` or `memory`.
  package struct Directory: Equatable, Sendable {
    package var path: String
    /// The mount point of the hierarchy, above which no group is visible.
    let mountPoint: String
    /// Whether the hierarchy is that of cgroup v2.
    package let isUnified: Bool

    /// This group and the groups that contain it.
    fileprivate var ancestry: [Directory] {
      guard path.utf8.count > mountPoint.utf8.count else { return [self] }
      return [self] + Directory(path: Files.parent(of: path), mountPoint: mountPoint, isUnified: isUnified).ancestry
    }
    /// Returns the numbers in a file, or none if the file is missing or begins with `max` or `-1`, which mean
    /// unlimited.
    fileprivate func numbers(in file: String) -> [UInt64] {
      let words = Files.text(of: "\(path)/\(file)")?.split(whereSeparator: \.isWhitespace) ?? []
      return words.first.flatMap { UInt64($0) } == nil ? [] : words.compactMap { UInt64($0) }
    }
    /// Whether a cgroup v2 group can use a controller, which its parent must have enabled.
    package func offers(_ controller: Substring) -> Bool {
      Files.text(of: path + "/cgroup.controllers")?.split(whereSeparator: \.isWhitespace).contains(controller) == true
    }
    /// Returns a value from a file whose lines each have a key and a number.
    func counter(_ key: String, in file: String) -> UInt64? {
      let line = Files.text(of: "\(path)/\(file)")?.split(separator: "\n").first { $0.hasPrefix(key + " ") }
      return line.flatMap { UInt64($0.dropFirst(key.count + 1)) }
    }
  }
  /// The groups in which this process has started.
  package static let own = ControlGroup(
    membership: Files.text(of: "/proc/self/cgroup") ?? "",
    mounts: Files.text(of: "/proc/self/mountinfo", bytesMax: 64 << 20) ?? "")

  package let cpu: Directory?
  package let memory: Directory?
  /// The lowest limit of the process's group and its ancestors, and the group that sets it; nil if there is no limit.
  private let memoryBound: (bytes: UInt64, group: Directory)?
  private let cpuBound: (processors: Double, group: Directory)?

  /// Reads the limits of the groups that the texts of `/proc/PID/cgroup` and `/proc/PID/mountinfo` describe; blocks.
  package init(membership: String, mounts: String) {
    cpu = Self.directory(of: "cpu", membership, mounts)
    memory = Self.directory(of: "memory", membership, mounts)
    // cgroup v1 shows the absence of a memory limit as a number close to 2^63, which the filter removes.
    memoryBound = memory?.ancestry.flatMap { group in
      (group.isUnified ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"]).flatMap(group.numbers)
        .filter { $0 < 1 << 60 }.map { (bytes: $0, group: group) }
    }.min { $0.bytes < $1.bytes }
    cpuBound = cpu?.ancestry.compactMap { group in
      let times = (group.isUnified ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]).flatMap(group.numbers)
      return times.count == 2 && times[1] > 0 ? (processors: Double(times[0]) / Double(times[1]), group: group) : nil
    }.min { $0.processors < $1.processors }
  }
  private static func directory(of controller: Substring, _ membership: String, _ mounts: String) -> Directory? {
    // cgroups(7): each line is "ID:CONTROLLERS:PATH", and that of cgroup v2 names no controller.
    let lines = membership.split(separator: "\n").map {
      $0.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
    }.filter { $0.count == 3 }
    guard
      let line = lines.first(where: { $0[1].split(separator: ",").contains(controller) })
        ?? lines.first(where: { $0[1].isEmpty })
    else { return nil }
    let isUnified = line[1].isEmpty
    // proc(5): the fourth field is the root of the mount, the fifth its mount point, and the type follows a hyphen.
    for fields in mounts.split(separator: "\n").map({ $0.split(separator: " ") }) where fields.count >= 10 {
      let (type, options) = (fields[fields.count - 3], fields[fields.count - 1].split(separator: ","))
      guard isUnified ? type == "cgroup2" : type == "cgroup" && options.contains(controller) else { continue }
      let (root, own) = (fields[3].split(separator: "/"), line[2].split(separator: "/"))
      guard own.starts(with: root), !own.contains("..") else { continue }
      let path = ([fields[4]] + own.dropFirst(root.count)).joined(separator: "/")
      return Directory(path: path, mountPoint: String(fields[4]), isUnified: isUnified)
    }
    return nil
  }

  /// The memory limit in bytes, or nil if there is none.
  package var memoryLimit: UInt64? { memoryBound?.bytes }
  /// The CPU limit as a number of processors, or nil if there is none.
  package var processorLimit: Double? { cpuBound?.processors }
  /// The directories of the groups that set these limits.
  package var limitingPaths: [String] { [cpuBound?.group.path, memoryBound?.group.path].compactMap(\.self) }
  /// Returns how many more bytes can be used before the memory limit is reached, or nil without a limit.
  ///
  /// Inactive pages of the file cache count as available, because the kernel can drop them.
  package func availableMemoryBytes() -> UInt64? {
    guard let (limit, group) = memoryBound,
      let used = group.numbers(in: group.isUnified ? "memory.current" : "memory.usage_in_bytes").first
    else { return nil }
    let reclaimable = group.counter(group.isUnified ? "inactive_file" : "total_inactive_file", in: "memory.stat") ?? 0
    return limit - min(limit, used - min(used, reclaimable))
  }
  /// Returns the bytes that count against the limit and that the kernel cannot drop, or nil without a limit.
  package func pinnedMemoryBytes() -> UInt64? {
    guard let group = memoryBound?.group else { return nil }
    return (group.isUnified ? ["anon", "shmem"] : ["total_rss", "total_shmem"])
      .reduce(0) { $0 + (group.counter($1, in: "memory.stat") ?? 0) }
  }
  /// Returns the CPU time that has counted against the limit, or nil if there is no limit or the time is not known.
  package func processorNanoseconds() -> UInt64? {
    guard let group = cpuBound?.group else { return nil }
    return group.isUnified
      ? group.counter("usage_usec", in: "cpu.stat").map { $0 * 1000 } : group.numbers(in: "cpuacct.usage").first
  }
}
