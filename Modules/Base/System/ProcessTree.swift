/// Inspects and signals the descendants of a process, using `/proc`.
///
/// Signaling a process group is not enough, because each PostgreSQL backend calls setsid(2) and so has its own group.
package enum ProcessTree {
  /// All processes below `root`; none where the system has no `/proc`.
  package static func descendants(of root: pid_t) -> [pid_t] {
    var children: [pid_t: [pid_t]] = [:]
    for name in Files.names(in: "/proc") {
      guard let pid = pid_t(name), let parent = parent(of: pid) else { continue }
      children[parent, default: []].append(pid)
    }
    var found: [pid_t] = []
    var next = children[root] ?? []
    while let pid = next.popLast() {
      found.append(pid)
      next += children[pid] ?? []
    }
    return found
  }
  package static func parent(of pid: pid_t) -> pid_t? {
    // proc(5): the file begins with `pid (name) state ppid`, and the name may contain parentheses.
    guard let text = Files.text(of: "/proc/\(pid)/stat"), let end = text.lastIndex(of: ")") else { return nil }
    let fields = text[text.index(after: end)...].split(separator: " ")
    return fields.count > 1 ? pid_t(fields[1]) : nil
  }
  /// Returns the processor time that a process has used, in clock ticks, or 0 if `/proc` has no entry for the process.
  package static func processorTicks(of pid: pid_t) -> UInt64 {
    guard let text = Files.text(of: "/proc/\(pid)/stat"), let end = text.lastIndex(of: ")") else { return 0 }
    // proc(5): utime and stime are fields 14 and 15, and the first two fields have been skipped.
    let fields = text[text.index(after: end)...].split(separator: " ")
    return fields.count > 12 ? (UInt64(fields[11]) ?? 0) + (UInt64(fields[12]) ?? 0) : 0
  }
  /// Returns the direct children of a process whose command lines satisfy `isIncluded`.
  package static func children(of parent: pid_t, titled isIncluded: (String) -> Bool) -> [pid_t] {
    Files.names(in: "/proc").compactMap { pid_t($0) }.filter { pid in
      self.parent(of: pid) == parent && Files.text(of: "/proc/\(pid)/cmdline").map(isIncluded) ?? false
    }
  }

  /// Returns the bytes that a process has written to any descriptor, or nil if the system does not report them.
  package static func bytesWritten(by pid: pid_t) -> UInt64? {
    // proc(5): "wchar: 323934931"
    let lines = Files.text(of: "/proc/\(pid)/io")?.split(separator: "\n")
    return lines?.first { $0.hasPrefix("wchar: ") }.flatMap { UInt64($0.dropFirst(7)) }
  }

  /// Kills a process and all its descendants immediately.
  ///
  /// The caller must ensure that the PID `root` is not reused during the call.
  package static func kill(_ root: pid_t) {
    // Stopping the root first prevents it from forking after its descendants have been listed.
    _ = signal(root, SIGSTOP)
    for pid in descendants(of: root) { _ = signal(pid, SIGKILL) }
    _ = signal(root, SIGKILL)
  }
  package static func signal(_ pid: pid_t, _ number: Int32) -> Int32 {
    #if canImport(Glibc)
      Glibc.kill(pid, number)
    #elseif canImport(Musl)
      Musl.kill(pid, number)
    #else
      Darwin.kill(pid, number)
    #endif
  }
}
