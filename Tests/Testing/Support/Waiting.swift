import Foundation

/// The error that a wait throws when its condition has not become true.
public struct WaitTimedOut: Error, CustomStringConvertible {
  /// What the test waited for, where, and the last error of the condition.
  public let description: String

  init(_ what: String, seconds: Double, file: StaticString, line: Int, lastError: (any Error)? = nil) {
    let cause = lastError.map { "; the last error was: \($0)" } ?? ""
    description = "\(file):\(line): timed out after \(seconds) s while waiting for: \(what)\(cause)"
  }
}

/// Polls `condition` until it is true.
///
/// An error of the condition counts as "not yet".
///
/// The timeouts in this file are long on purpose: they end a test that hangs, and never measure speed.
public func eventually(
  _ what: String = "a condition", seconds: Double = 300, file: StaticString = #fileID, line: Int = #line,
  _ condition: () async throws -> Bool
) async throws {
  let deadline = ContinuousClock.now + .seconds(seconds)
  var lastError: (any Error)?
  repeat {
    do { if try await condition() { return } } catch { lastError = error }
    try await Task.sleep(for: .milliseconds(10))
  } while ContinuousClock.now < deadline
  throw WaitTimedOut(what, seconds: seconds, file: file, line: line, lastError: lastError)
}

/// Polls `condition` until it is true.
///
/// An error of the condition ends the wait.
public func waitUntil(
  _ what: String = "a condition", seconds: Double = 300, file: StaticString = #fileID, line: Int = #line,
  _ condition: () async throws -> Bool
) async throws {
  let deadline = ContinuousClock.now + .seconds(seconds)
  while try await !condition() {
    guard ContinuousClock.now < deadline else { throw WaitTimedOut(what, seconds: seconds, file: file, line: line) }
    try await Task.sleep(for: .milliseconds(5))
  }
}

/// Blocks the calling thread until `condition` is true, and throws if that does not happen.
public func blockUntil(
  _ what: String, seconds: Double = 120, file: StaticString = #fileID, line: Int = #line,
  _ condition: () throws -> Bool
) throws {
  guard try becomesTrue(seconds: seconds, condition) else {
    throw WaitTimedOut(what, seconds: seconds, file: file, line: line)
  }
}

/// Blocks the calling thread until `condition` is true, and returns whether that happened in time.
public func becomesTrue(seconds: Double = 300, _ condition: () throws -> Bool) rethrows -> Bool {
  let deadline = ContinuousClock.now + .seconds(seconds)
  while ContinuousClock.now < deadline {
    if try condition() { return true }
    Thread.sleep(forTimeInterval: 0.01)
  }
  return try condition()
}
