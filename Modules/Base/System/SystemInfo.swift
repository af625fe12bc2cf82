/// Reports the processors, memory and load of this machine.
package enum SystemInfo {
  /// The number of online processors, or 1 if it is unknown.
  package static let processors = max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
  /// The path of the program that this process runs.
  package static var executable: String {
    Files.target(of: "/proc/self/exe").map(programPath(fromLinkTarget:)) ?? CommandLine.arguments[0]
  }
  /// Removes the suffix that Linux adds to `/proc/self/exe` once the file is replaced, as in a package upgrade.
  package static func programPath(fromLinkTarget target: String) -> String {
    let suffix = " (deleted)"
    return target.hasSuffix(suffix) && !Files.exists(target) ? String(target.dropLast(suffix.count)) : target
  }
  /// The path of the program called `name` in the directory of this process's program.
  package static func sibling(named name: String) -> String {
    let path = executable
    return (path.lastIndex(of: "/").map { String(path[...$0]) } ?? "") + name
  }
  /// The bytes of memory that this process and its children may use: the machine's, or the limit of their container.
  package static let memoryBytes: UInt64 = {
    let (pages, size) = (sysconf(Int32(_SC_PHYS_PAGES)), sysconf(Int32(_SC_PAGESIZE)))
    return min(pages > 0 && size > 0 ? UInt64(pages) * UInt64(size) : 1 << 30, ControlGroup.own.memoryLimit ?? .max)
  }()
  /// The processors that this process and its children may use: the machine's, or the limit of their container.
  package static let usableProcessors = min(Double(processors), ControlGroup.own.processorLimit ?? .infinity)
  /// Returns the idle and total CPU ticks since boot, or nil if the system does not report them.
  package static func processorTicks() -> (idle: UInt64, all: UInt64)? {
    // According to proc(5), the first line is "cpu user nice system idle iowait irq softirq steal …". `bytesMax: 1`
    // stops after one read of 16 KiB, which includes that line.
    guard let line = Files.text(of: "/proc/stat", bytesMax: 1)?.prefix(while: { $0 != "\n" }) else { return nil }
    let ticks = line.split(separator: " ").dropFirst().prefix(8).compactMap { UInt64($0) }
    return ticks.count == 8 ? (ticks[3] + ticks[4], ticks.reduce(0, +)) : nil
  }
  /// Bytes of memory that this process can get without swapping or exceeding a limit; nil if that is not known.
  package static func availableMemoryBytes() -> UInt64? {
    [availableOnMachine(), ControlGroup.own.availableMemoryBytes()].compactMap(\.self).min()
  }
  /// Bytes of memory in which the kernel can cache this process's files, including the memory that the cache uses now.
  package static func cacheableMemoryBytes() -> UInt64 {
    min(availableOnMachine() ?? 0, memoryBytes - min(memoryBytes, ControlGroup.own.pinnedMemoryBytes() ?? 0))
  }
  /// Whether `vm.overcommit_memory` is 2, so that the kernel can refuse memory that it reports as available.
  package static var hasStrictOvercommit: Bool { Files.text(of: "/proc/sys/vm/overcommit_memory")?.first == "2" }
  private static func availableOnMachine() -> UInt64? {
    let line = Files.text(of: "/proc/meminfo")?.split(separator: "\n").first { $0.hasPrefix("MemAvailable:") }
    return line?.split(separator: " ").dropFirst().first.flatMap { UInt64($0) }.map { $0 << 10 }
  }
  /// Returns the number of runnable threads per processor, or 1 if the number is below 1 or unknown.
  package static func runnableThreadsPerProcessor() -> Double {
    let file = open("/proc/loadavg", O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return 1 }
    defer { close(file) }
    var bytes = [UInt8](repeating: 0, count: 128)
    let count = read(file, &bytes, bytes.count)
    return runnableThreadsPerProcessor(
      String(decoding: bytes.prefix(max(0, count)), as: UTF8.self), processors: processors)
  }
  /// Computes `runnableThreadsPerProcessor()` from the text of `/proc/loadavg`, whose fourth field is `RUNNABLE/TOTAL`.
  package static func runnableThreadsPerProcessor(_ load: String, processors: Int) -> Double {
    let fields = load.split(separator: " ")
    guard fields.count > 3, let running = Double(fields[3].prefix { $0 != "/" }) else { return 1 }
    return max(1, running / Double(processors))
  }
}

extension SystemInfo {
  /// Describes a local process for an audit trail, including its login user if that differs, as under sudo; blocks.
  package static func describe(user: uid_t, process: pid_t) -> String {
    func name(_ user: uid_t) -> String {
      var (record, buffer) = (passwd(), [CChar](repeating: 0, count: 4096))
      var found: UnsafeMutablePointer<passwd>?
      return buffer.withUnsafeMutableBufferPointer { buffer in
        guard let start = buffer.baseAddress, getpwuid_r(user, &record, start, buffer.count, &found) == 0, found != nil
        else { return "\(user)" }
        return String(cString: record.pw_name)
      }
    }
    let login = Files.text(of: "/proc/\(process)/loginuid").flatMap { uid_t($0) }.flatMap {
      $0 == .max || $0 == user ? nil : $0
    }
    return "user \(name(user))" + (login.map { ", logged in as \(name($0))" } ?? "") + ", process \(process)"
  }
}
