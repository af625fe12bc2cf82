import Foundation

/// Reads a number from the environment, so that the long tier can run the same test with more rounds.
public func environment<Number: FixedWidthInteger>(_ name: String, default value: Number) -> Number {
  guard let text = ProcessInfo.processInfo.environment[name] else { return value }
  guard let number = Number(text) else { preconditionFailure("\(name) must be a number, but it is '\(text)'") }
  return number
}
