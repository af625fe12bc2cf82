import Foundation

/// Returns the text of a file in `/proc`, or an empty string if it cannot be read.
///
/// Foundation's file reading is avoided because it leaks 4 KiB for each empty file (Swift 6.3.1). `processes(below:)`
/// reads the `children` file of every thread, and most of those files are empty. In a benchmark that runs for hours,
/// the leak would distort the memory use that is being measured.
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

/// Returns the resident bytes of this process without files and shared memory, such as a PostgreSQL writer's cache.
func anonymousBytes() -> UInt64 {
  let pages = text(of: "/proc/self/statm").split(separator: " ").compactMap { UInt64($0) }
  return pages.count > 2 ? (pages[1] - min(pages[1], pages[2])) * UInt64(sysconf(Int32(_SC_PAGESIZE))) : 0
}

/// Returns the total proportional set size of this process's descendants, or 0 if it is unavailable.
func residentBytesOfChildren() -> UInt64 { processes(below: getpid()).reduce(0) { $0 + proportionalBytes(of: $1) } }

/// Returns the descendants of a process, or none if the system has no `/proc`.
func processes(below process: pid_t) -> [pid_t] {
  let tasks = "/proc/\(process)/task"
  let threads = (try? FileManager.default.contentsOfDirectory(atPath: tasks)) ?? []
  let children = threads.flatMap { thread -> [pid_t] in
    text(of: "\(tasks)/\(thread)/children").split(separator: " ").compactMap { pid_t($0) }
  }
  return children + children.flatMap { processes(below: $0) }
}
/// Returns the proportional set size (PSS), which divides each shared page among the processes that map it.
private func proportionalBytes(of process: pid_t) -> UInt64 {
  let line = text(of: "/proc/\(process)/smaps_rollup").split(separator: "\n").first { $0.hasPrefix("Pss:") }
  return (line?.split(separator: " ").dropFirst().first.flatMap { UInt64($0) } ?? 0) << 10
}
