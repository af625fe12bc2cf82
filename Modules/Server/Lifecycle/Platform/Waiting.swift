import BorealisClusterDirectory
import BorealisSystem

/// An auto-reset event with the behavior of `ThreadSignal`, on the platform's clock.
protocol Signal: Sendable {
  func raise()
  func wait()
  @discardableResult
  func wait(milliseconds: UInt64) -> Bool
}

extension ThreadSignal: Signal {}

extension Platform {
  func sleep(milliseconds: UInt64) { makeSignal().wait(milliseconds: milliseconds) }
}

/// Blocks until `isDone` returns true, and returns false if that has not happened in time.
func waitUntil(seconds: Int, _ isDone: () -> Bool) -> Bool {
  let deadline: ContinuousClock.Instant = platform.now + .seconds(seconds)
  while !isDone() {
    guard platform.now < deadline else { return false }
    platform.sleep(milliseconds: 50)
  }
  return true
}

/// Runs `body` on a thread of its own, and throws if it has not ended in time; the thread then continues alone.
func withDeadline<Value: Sendable>(seconds: UInt64, _ body: @escaping @Sendable () throws -> Value) throws -> Value {
  let (outcome, done): (Guarded<Result<Value, any Error>?>, any Signal) = (Guarded(nil), platform.makeSignal())
  platform.startThread("deadline") {
    let result: Result<Value, any Error> = Result { try body() }
    outcome.withLock { $0 = result }
    done.raise()
  }
  done.wait(milliseconds: seconds * 1000)
  guard let result = outcome.withLock({ $0 }) else { throw ControlError("it has not answered within \(seconds) s") }
  return try result.get()
}

/// A value with a lock that may be held while the thread waits, for example for a disk or another machine.
struct Serialized<Value: Sendable>: Sendable {
  private let isFree: any Signal = platform.makeSignal()
  private let value: Guarded<Value>

  init(_ value: Value) {
    self.value = Guarded(value)
    isFree.raise()
  }

  func withLock<Result, Failure: Error>(_ body: (inout Value) throws(Failure) -> Result) throws(Failure) -> Result {
    isFree.wait()
    defer { isFree.raise() }
    return try value.withLock(body)
  }
}

extension Dictionary where Key: Comparable {
  /// The values in the order of their keys, for waking threads in the same order in every simulation.
  var sortedValues: [Value] { sorted { $0.key < $1.key }.map(\.value) }
}
