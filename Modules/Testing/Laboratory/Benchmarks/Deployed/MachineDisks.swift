import BorealisService
import BorealisSystem
import Foundation

/// An ext4 file system for each of three machines, on loop devices whose speed can be limited.
///
/// The images are in memory, so that the machines do not compete for one real disk.
struct MachineDisks: Sendable {
  /// The counters of one device, or their increase.
  struct Traffic: Sendable {
    var reads, readBytes, writes, writtenBytes: Double
  }
  /// The limits for each direction, which are a third of those of an Amazon EBS gp3 volume.
  private static let (iops, bytesPerSecond) = (1000, 42_000_000)
  private static let memoryPercent: UInt64 = 70

  private(set) var mountPoints: [String] = []
  /// The device numbers, as `MAJOR:MINOR`.
  private var devices: [String] = []
  /// The control groups that hold the limits.
  private var limitedGroups: [String] = []

  /// Throws if this machine cannot provide disks that hold `bytes` in total.
  static func checkRequirements(bytes: UInt64) throws {
    func require(_ condition: Bool, _ what: String) throws {
      if !condition { throw BenchError("the disks- benchmarks require \(what)") }
    }
    let groups: String = GroupFiles.root
    try require(geteuid() == 0, "root, because they mount file systems; run them with sudo")
    try require(access("/dev/loop-control", W_OK) == 0, "loop devices; run `modprobe loop`, outside a container")
    try require(
      GroupFiles.isVersion1 || GroupFiles.hasVersion2Controllers,
      "an I/O controller; mount \(groups)/blkio, or write `+io +memory` to \(groups)/cgroup.subtree_control")
    for name in ["mount", "umount", "mountpoint", "truncate", "mkfs.ext4", "dd", "curl"] { _ = try Program(name, []) }
    let needed = bytes * 100 / memoryPercent
    try require(SystemInfo.memoryBytes >= needed, "\(needed >> 20) MiB of memory; use a lower --sustained-scale")
  }

  /// Runs `body` with new disks, and then removes them, even after an error.
  static func with<T: Sendable>(in directory: String, _ body: (MachineDisks) async throws -> T) async throws -> T {
    let undo = Guarded<[@Sendable () throws -> Void]>([])
    let result: Result<T, any Error>
    do {
      let disks = try await onThread(throwing: { try make(in: directory) { step in undo.withLock { $0.append(step) } } }
      )
      result = .success(try await body(disks))
    } catch { result = .failure(error) }
    await onThread {
      for step in undo.withLock({ $0 }).reversed() {
        do { try step() } catch { printToStderr("note: \(error)") }
      }
    }
    try await BenchCluster.remove(directory)
    return try result.get()
  }
  private static func make(in directory: String, atEnd: (@escaping @Sendable () throws -> Void) -> Void) throws
    -> MachineDisks
  {
    printToStderr("three disks in \(directory)")
    var disks = MachineDisks()
    let groups: String = GroupFiles.root
    if GroupFiles.isVersion1 {
      // In cgroup v1, the kernel's writeback belongs to the root group. The rules there name only the new devices.
      disks.limitedGroups = [groups + "/blkio", groups + "/blkio" + GroupFiles.ownGroup(of: "blkio")].filter(
        Files.exists)
    } else {
      let (old, new) = (groups + GroupFiles.ownGroup(of: ""), "\(groups)/borealis-bench-\(getpid())")
      try GroupFiles.create(new)
      atEnd { try GroupFiles.remove(new) }
      try GroupFiles.set(new + "/cgroup.procs", to: "0")
      atEnd { try GroupFiles.set(old + "/cgroup.procs", to: "0") }
      disks.limitedGroups = [new]
    }
    func mount(_ source: String, _ type: String, _ options: String, at point: String) throws {
      try Files.makeDirectory(point, mode: 0o711)
      try run("mount", "-t", type, "-o", options, source, point)
      // The kernel releases a loop device together with its file system.
      atEnd { try run("umount", "--lazy", point) }
    }
    try mount("tmpfs", "tmpfs", "size=\(memoryPercent)%,mode=700", at: directory + "/images")
    for zone in ["a", "b", "c"] {
      let (image, point) = ("\(directory)/images/\(zone)", "\(directory)/\(zone)")
      try run("truncate", "-s", "64G", image)
      try run("mkfs.ext4", "-q", "-N", "20000", "-J", "size=64", "-E", "lazy_itable_init=0,nodiscard", image)
      // With `discard`, the memory of deleted files is released.
      try mount(image, "ext4", "loop,discard", at: point)
      disks.mountPoints.append(point)
      disks.devices.append(try run("mountpoint", "-d", point).joined())
    }
    // A rule of cgroup v1 would otherwise apply to the next user of the loop device.
    atEnd { [disks] in try disks.setLimits(false) }
    try disks.setLimits(true)
    try disks.probeLimits()
    try disks.setLimits(false)
    return disks
  }

  /// Applies or removes the limits; blocks.
  func setLimits(_ isLimited: Bool) throws {
    for group in limitedGroups {
      for device in devices {
        for rule in Self.rules(isLimited: isLimited, isVersion1: GroupFiles.isVersion1) {
          try GroupFiles.set("\(group)/\(rule.file)", to: "\(device) \(rule.value)")
        }
      }
    }
  }
  static func rules(isLimited: Bool, isVersion1: Bool) -> [(file: String, value: String)] {
    ["read", "write"].flatMap { way in
      [("iops", iops), ("bps", bytesPerSecond)].map { unit, limit -> (file: String, value: String) in
        let value = isLimited ? "\(limit)" : isVersion1 ? "0" : "max"
        return isVersion1
          ? ("blkio.throttle.\(way)_\(unit)_device", value) : ("io.max", "\(way.prefix(1))\(unit)=\(value)")
      }
    }
  }
  /// Writes for half a second at each limit of each disk, and throws if that takes much less time.
  private func probeLimits() throws {
    for point in mountPoints {
      for (size, count) in [(4096, Self.iops / 2), (1 << 20, Self.bytesPerSecond >> 21)] {
        let took = try ContinuousClock().measure {
          try Self.run("dd", "if=/dev/zero", "of=\(point)/probe", "oflag=direct", "bs=\(size)", "count=\(count)")
        }
        guard took > .milliseconds(250) else { throw Self.notLimited }
      }
      unlink(point + "/probe")
    }
  }
  /// Throws if a disk has exceeded a limit by more than the kernel's bursts explain.
  static func checkLimits(_ all: [Traffic], seconds: Double) throws {
    let allowed = seconds * 1.2 + 0.5
    for one in all {
      guard max(one.reads, one.writes) <= Double(iops) * allowed,
        max(one.readBytes, one.writtenBytes) <= Double(bytesPerSecond) * allowed
      else { throw notLimited }
    }
  }
  private static var notLimited: BenchError {
    BenchError("a disk has exceeded its limit, so the I/O controller is not in effect; run outside a container")
  }

  /// Returns the counters of each disk, minus those of an earlier reading.
  func traffic(since earlier: [Traffic]? = nil) throws -> [Traffic] {
    try devices.enumerated().map { i, device in
      let path = "/sys/dev/block/\(device)/stat"
      let now = (Files.text(of: path) ?? "").split(whereSeparator: \.isWhitespace).compactMap { Double($0) }
      guard now.count > 6 else { throw BenchError("could not read \(path)") }
      let old = earlier?[i] ?? Traffic(reads: 0, readBytes: 0, writes: 0, writtenBytes: 0)
      return Traffic(
        reads: now[0] - old.reads, readBytes: now[2] * 512 - old.readBytes, writes: now[4] - old.writes,
        writtenBytes: now[6] * 512 - old.writtenBytes)
    }
  }

  /// Runs a program to its end even after an interruption, so that every completed step can be undone.
  @discardableResult
  static func run(_ name: String, _ arguments: String...) throws -> [String] {
    try ChildProcess.run(Program(name, arguments), milliseconds: 120_000, failing: SystemError.self)
  }
}
