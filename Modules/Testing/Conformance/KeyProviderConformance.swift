public import BorealisKeyProvider

/// The checks that every `KeyProvider` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in that protocol's documentation.
///
///     @Test(arguments: KeyProviderConformance.checks)
///     func conforms(check: KeyProviderConformance.Check) throws {
///       try check.run(open: { MyKey("first") }, other: MyKey("second"))
///     }
public enum KeyProviderConformance {
  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract.
    public let name: String
    let body: @Sendable (_ open: () throws -> any KeyProvider, _ other: any KeyProvider) throws -> Void

    /// Runs the check, and blocks the calling thread until it has finished.
    ///
    /// - Parameters:
    ///   - open: Creates a provider of the same key each time, as a new process would.
    ///   - other: A provider of another key.
    /// - Throws: A description of the violation.
    public func run(open: () throws -> any KeyProvider, other: any KeyProvider) throws(ConformanceFailure) {
      do { try body(open, other) } catch { throw ConformanceFailure(check: name, reason: "\(error)") }
    }
    /// The name.
    public var description: String { name }
  }

  private static func dataKey(_ seed: Int) -> [UInt8] { (0..<32).map { UInt8(truncatingIfNeeded: $0 * 37 + seed) } }
  private static func expect(_ condition: Bool, _ message: String) throws {
    if !condition { throw StorageTrial.Violation(message) }
  }

  /// All checks.
  public static let checks: [Check] = [
    Check(name: "1 another process unwraps the data key") { open, _ in
      for key in [dataKey(1), [UInt8](repeating: 0, count: 32), [UInt8](repeating: 255, count: 32)] {
        try expect(try open().unwrap(open().wrap(key)) == key, "the unwrapped key differs from the data key")
      }
    },
    Check(name: "2 a wrapped key is small and hides the data key") { open, _ in
      let wrapped = try open().wrap(dataKey(2))
      try expect(wrapped.count <= 2048, "the wrapped key has \(wrapped.count) bytes")
      let isVisible = wrapped.indices.contains { wrapped[$0...].starts(with: dataKey(2).prefix(8)) }
      try expect(!isVisible, "the wrapped key contains the data key")
    },
    Check(name: "3 an altered key is refused") { open, _ in
      let provider = try open()
      let wrapped = try provider.wrap(dataKey(3))
      var altered = wrapped
      altered[wrapped.count * 3 / 4] ^= 1
      for bytes in [altered, Array(wrapped.dropLast(8)), [0]] {
        try expect((try? provider.unwrap(bytes)) == nil, "an altered key of \(bytes.count) bytes was unwrapped")
      }
    },
    Check(name: "3 another key does not unwrap") { open, other in
      let wrapped = try open().wrap(dataKey(4))
      try expect(try other.unwrap(other.wrap(dataKey(5))) == dataKey(5), "the other key does not work")
      try expect((try? other.unwrap(wrapped)) == nil, "the other key unwrapped the data key")
    },
    Check(name: "4 calls may come from several threads") { open, _ in
      let provider = try open()
      try onThreads(8) { thread in
        try expect(try provider.unwrap(provider.wrap(dataKey(thread))) == dataKey(thread), "two calls were mixed up")
      }
    },
    Check(name: "5 the name is stable and identifies the key") { open, other in
      let name = try open().name
      try expect((1...1024).contains(name.utf8.count), "the name has \(name.utf8.count) bytes")
      try expect(try open().name == name && other.name != name, "the name '\(name)' does not identify the key")
    },
  ]
}
