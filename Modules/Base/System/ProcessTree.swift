/// The processes below one, from `/proc`.
///
/// A server's backends are sessions of their own, so that no process group has them all.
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
    // `number (name) state parent …`; the name may hold anything, parentheses too.
    guard let text = Files.text(of: "/proc/\(pid)/stat"), let end = text.lastIndex(of: ")") else { return nil }
    let fields = text[text.index(after: end)...].split(separator: " ")
    return fields.count > 1 ? pid_t(fields[1]) : nil
  }
  /// Processor time that a process has taken so far, in the system's ticks; 0 where it is gone, or the system has no
  /// `/proc`.
  package static func processorTicks(of pid: pid_t) -> UInt64 {
    guard let text = Files.text(of: "/proc/\(pid)/stat"), let end = text.lastIndex(of: ")") else { return 0 }
    // proc(5): the 14th and 15th field, of which two were before.
    let fields = text[text.index(after: end)...].split(separator: " ")
    return fields.count > 12 ? (UInt64(fields[11]) ?? 0) + (UInt64(fields[12]) ?? 0) : 0
  }
  /// Processes that one has started itself and whose titles are such.
  package static func children(of parent: pid_t, titled isIncluded: (String) -> Bool) -> [pid_t] {
    Files.names(in: "/proc").compactMap { pid_t($0) }.filter { pid in
      self.parent(of: pid) == parent && Files.text(of: "/proc/\(pid)/cmdline").map(isIncluded) ?? false
    }
  }

  /// What a process has written so far, wherever to; nil where the system does not tell.
  package static func bytesWritten(by pid: pid_t) -> UInt64? {
    // proc(5): "wchar: 323934931"
    let lines = Files.text(of: "/proc/\(pid)/io")?.split(separator: "\n")
    return lines?.first { $0.hasPrefix("wchar: ") }.flatMap { UInt64($0.dropFirst(7)) }
  }

  /// Ends a process and everything below it at once, as a loss of power would.
  ///
  /// The caller makes sure that `root` cannot be another process meanwhile.
  package static func kill(_ root: pid_t) {
    // Stopped first: else it might start another one between the look and the kill.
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
