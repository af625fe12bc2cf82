import Foundation

/// What all processes of this machine have used, according to the kernel's counters.
///
/// The counters include clients, replicas and kernel threads, so they compare whole deployments. They are only
/// meaningful while nothing else runs.
struct MachineUsage: Codable, Sendable, Equatable {
  /// CPU time in user and kernel mode.
  var cpuMicroseconds = 0.0
  /// Bytes that were sent over the loopback interface, including packet headers.
  var networkBytes = 0.0
  /// Bytes that were written to the block device; nil if the directory is not on one.
  var diskBytes: Double?

  /// Reads the counters, with those of the block device that holds `directory`.
  static func current(in directory: String) -> MachineUsage {
    func text(_ path: String) -> String { (try? String(contentsOfFile: path, encoding: .utf8)) ?? "" }
    var status = stat()
    let device = stat(directory, &status) == 0 ? UInt64(status.st_dev) : 0
    let (major, minor) = (device >> 8 & 0xfff, device & 0xff | device >> 12 & 0xfff00)
    return MachineUsage(
      processors: text("/proc/stat"), interfaces: text("/proc/net/dev"),
      disk: text("/sys/dev/block/\(major):\(minor)/stat"))
  }

  /// The usage between an earlier reading and this one, divided by `count` operations.
  func since(_ earlier: MachineUsage, per count: Double = 1) -> MachineUsage {
    MachineUsage(
      cpuMicroseconds: (cpuMicroseconds - earlier.cpuMicroseconds) / count,
      networkBytes: (networkBytes - earlier.networkBytes) / count,
      diskBytes: diskBytes.flatMap { now in earlier.diskBytes.map { (now - $0) / count } })
  }

  var summary: String {
    note("CPU %.0f us, network %.1f kB", cpuMicroseconds, networkBytes / 1000)
      + (diskBytes.map { note(", disk %.1f kB", $0 / 1000) } ?? "")
  }
}

extension MachineUsage {
  /// Parses the contents of `/proc/stat`, `/proc/net/dev` and a block device's `stat`.
  init(processors: String, interfaces: String, disk: String) {
    func numbers(_ line: some StringProtocol) -> [Double] {
      line.split { $0.isWhitespace || $0 == ":" }.compactMap { Double(String($0)) }
    }
    // The columns are user, nice, system, idle, iowait, irq and softirq.
    let ticks = numbers(processors.prefix { $0 != "\n" }).prefix(7).enumerated().filter { ![3, 4].contains($0.offset) }
    cpuMicroseconds = ticks.reduce(0) { $0 + $1.element } * 1e6 / Double(sysconf(Int32(_SC_CLK_TCK)))
    let loopback = interfaces.split(separator: "\n").first { $0.drop { $0 == " " }.hasPrefix("lo:") }
    networkBytes = loopback.flatMap { numbers($0).first } ?? 0
    diskBytes = numbers(disk).dropFirst(6).first.map { $0 * 512 }
  }
}
