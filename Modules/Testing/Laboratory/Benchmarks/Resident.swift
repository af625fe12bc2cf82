import Foundation

/// The text of a file in `/proc`; empty where it cannot be read.
///
/// Not by way of Foundation: it loses 4 KiB for each that is empty (Swift 6.3.1), and most threads have no children.
/// Hours of looking at the memory made it grow.
private func text(of path: String) -> String {
  let file = open(path, O_RDONLY | O_CLOEXEC)
  guard file >= 0 else { return "" }
  defer { close(file) }
  var (bytes, part) = ([UInt8](), [UInt8](repeating: 0, count: 4096))
  while case let count = read(file, &part, part.count), count > 0 { bytes += part[..<count] }
  return String(decoding: bytes, as: UTF8.self)
}

/// Bytes of this process that are resident in memory now.
func residentBytes() -> UInt64 {
  let fields = text(of: "/proc/self/statm").split(separator: " ")
  return fields.count > 1 ? (UInt64(fields[1]) ?? 0) * UInt64(sysconf(Int32(_SC_PAGESIZE))) : 0
}

/// Bytes of memory that the processes below this one have, its servers: what several have mapped is shared out among
/// them.
///
/// 0 where the system does not tell.
func residentBytesOfChildren() -> UInt64 { processes(below: getpid()).reduce(0) { $0 + proportionalBytes(of: $1) } }

/// The children of a process, and theirs; none where the system has no `/proc`.
func processes(below process: pid_t) -> [pid_t] {
  let tasks = "/proc/\(process)/task"
  let threads = (try? FileManager.default.contentsOfDirectory(atPath: tasks)) ?? []
  let children = threads.flatMap { thread -> [pid_t] in
    text(of: "\(tasks)/\(thread)/children").split(separator: " ").compactMap { pid_t($0) }
  }
  return children + children.flatMap { processes(below: $0) }
}
/// The sum that Linux calls PSS: of a page that n processes have mapped, each has an nth.
private func proportionalBytes(of process: pid_t) -> UInt64 {
  let line = text(of: "/proc/\(process)/smaps_rollup").split(separator: "\n").first { $0.hasPrefix("Pss:") }
  return (line?.split(separator: " ").dropFirst().first.flatMap { UInt64($0) } ?? 0) << 10
}
