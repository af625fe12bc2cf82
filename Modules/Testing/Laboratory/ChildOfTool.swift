import BorealisSystem
import Foundation

/// A child process that runs this same executable, and that the parent can read from, wait for or kill.
final class ChildOfTool {
  private let process: ChildProcess
  private let output = Pipe()
  private var pending = Data()

  /// Starts `borealis-lab child <arguments>`.
  init(_ arguments: [String]) throws {
    var program = Program.inheriting(SystemInfo.executable, ["child"] + arguments)
    program.files = (nil, output.fileHandleForWriting.fileDescriptor, STDERR_FILENO)
    process = try ChildProcess(program, failing: SystemError.self)
    try output.fileHandleForWriting.close()
  }

  /// Returns the next line of the child's output, or nil at its end.
  func readLine() -> String? {
    while true {
      if let line = takeLine() { return line }
      let more = output.fileHandleForReading.availableData
      if more.isEmpty { return nil }
      pending.append(more)
    }
  }
  /// Returns the next line of the child's output, or nil at its end or after `deadline`.
  func readLine(until deadline: ContinuousClock.Instant) -> String? {
    while ContinuousClock.now < deadline {
      if let line = takeLine() { return line }
      var descriptor = pollfd(fd: output.fileHandleForReading.fileDescriptor, events: Int16(POLLIN), revents: 0)
      guard poll(&descriptor, 1, 100) > 0 else { continue }
      let more = output.fileHandleForReading.availableData
      if more.isEmpty { break }
      pending.append(more)
    }
    return nil
  }
  /// Buffers the child's output for the given time, so that the child does not block on a full pipe.
  func listen(microseconds: UInt64) {
    let end = ContinuousClock.now + .microseconds(Int64(microseconds))
    while true {
      let left = (end - ContinuousClock.now).seconds
      guard left > 0 else { return }
      var descriptor = pollfd(fd: output.fileHandleForReading.fileDescriptor, events: Int16(POLLIN), revents: 0)
      guard poll(&descriptor, 1, Int32(left * 1000)) > 0 else { continue }
      let more = output.fileHandleForReading.availableData
      if more.isEmpty { return }
      pending.append(more)
    }
  }
  private func takeLine() -> String? {
    guard let end = pending.firstIndex(of: UInt8(ascii: "\n")) else { return nil }
    let line = String(decoding: pending[pending.startIndex..<end], as: UTF8.self)
    pending = pending[(end + 1)...]
    return line
  }

  /// Kills the child with SIGKILL and waits until it is gone.
  ///
  /// What it printed before stays readable.
  func kill() {
    process.signal(SIGKILL)
    _ = wait()
  }

  /// Waits until the child has ended, and returns its exit code or the number of the signal.
  func wait() -> Int32 {
    while true {
      switch process.waitForEnd(milliseconds: 60_000) {
      case .exited(let number), .killed(let number): return number
      case nil: continue
      }
    }
  }
}
