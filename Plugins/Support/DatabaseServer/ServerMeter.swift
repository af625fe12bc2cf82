import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// Measures a server's processes through `/proc`, without a control group.
package struct ServerMeter: Sendable {
  /// The minimum interval between measurements of memory, which are costly because they read a file for every process.
  private static let memoryMilliseconds: UInt64 = 5000

  /// Whether each process of the machine is a child of the server, cached so that its parent is looked up only once.
  private var isOwn: [pid_t: Bool] = [:]
  private var usage = EngineUsage()
  private var nextMemory = Instant.zero

  package init() {}

  /// Returns the server's current child processes.
  package mutating func children(of server: pid_t) -> [pid_t] {
    var found: [pid_t: Bool] = [:]
    found.reserveCapacity(isOwn.count)
    for name in SystemFiles.names(in: "/proc") {
      guard let pid = pid_t(name) else { continue }
      found[pid] = isOwn[pid] ?? (ProcessTree.parent(of: pid) == server)
    }
    isOwn = found
    return found.filter(\.value).map(\.key)
  }

  /// Measures memory use, and the CPU time of the server's running and exited processes and of its mount's threads.
  ///
  /// `sharedBytes` is the size of the server's shared memory, which is added to the private memory of its processes.
  package mutating func measure(_ server: pid_t, mountThreads: [Int32], sharedBytes: UInt64) -> EngineUsage {
    // When a child exits, its CPU time moves to the server's total for exited children. That total is read first, so a
    // child that exits during this measurement may be left out of the result, but is never counted twice.
    var time = Self.endedNanoseconds(below: server)
    let processes = [server] + children(of: server)
    for pid in processes { time += ProcessorTime.ofProcess(pid) ?? 0 }
    for thread in mountThreads { time += ProcessorTime.ofThread(thread) ?? 0 }
    usage.processorNanoseconds = max(usage.processorNanoseconds, time)
    if SystemClock.now >= nextMemory {
      nextMemory = SystemClock.now.advanced(byMilliseconds: Self.memoryMilliseconds)
      usage.memoryBytes = processes.reduce(sharedBytes) { $0 + Self.privateBytes(of: $1) }
    }
    return usage
  }
  private static func endedNanoseconds(below server: pid_t) -> UInt64 {
    guard let text = SystemFiles.text(of: "/proc/\(server)/stat"), let end = text.lastIndex(of: ")") else { return 0 }
    // `cutime` and `cstime` are fields 16 and 17 in proc(5). The split starts at the parenthesis that ends field 2.
    let ticks = text[end...].split(separator: " ").dropFirst(14).prefix(2).compactMap { UInt64($0) }.reduce(0, +)
    return ticks * (1_000_000_000 / UInt64(max(1, sysconf(Int32(_SC_CLK_TCK)))))
  }
  private static func privateBytes(of pid: pid_t) -> UInt64 {
    // The first three fields are the total, the resident and the resident shared pages; see proc(5).
    let pages = (SystemFiles.text(of: "/proc/\(pid)/statm") ?? "").split(separator: " ").compactMap { UInt64($0) }
    return pages.count > 2 ? (pages[1] - min(pages[1], pages[2])) * UInt64(sysconf(Int32(_SC_PAGESIZE))) : 0
  }
}
