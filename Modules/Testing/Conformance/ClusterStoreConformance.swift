public import BorealisMetadataStore
import Synchronization

/// The checks that every `ClusterStore` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in that protocol's documentation.
///
///     @Test(arguments: ClusterStoreConformance.checks)
///     func conforms(check: ClusterStoreConformance.Check) throws { try check.run { MyStore(at: emptyPlace) } }
///
/// The checks block, and cannot simulate a power loss. They require a healthy store that loses no responses.
public enum ClusterStoreConformance {
  /// Returns a new client of the same store on each call; the store must be empty when the check begins.
  public typealias Open = @Sendable () throws -> any ClusterStore

  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, beginning with the number in the contract where it has one.
    public let name: String
    let body: @Sendable (@escaping Open) throws -> Void

    /// Runs the check.
    ///
    /// - Throws: the reason why the store does not pass.
    public func run(_ open: @escaping Open) throws(ConformanceFailure) {
      do { try body(open) } catch { throw ConformanceFailure(check: name, reason: "\(error)") }
    }
    /// The name.
    public var description: String { name }
  }

  /// All checks.
  public static let checks: [Check] = [
    Check(name: "keys are apart, and texts are read as they were given", body: keepsTexts),
    Check(name: "1 a read shows every swap that has returned", body: readsAreFresh),
    Check(name: "2 a swap happens where the key has what is expected, and only there", body: comparesValues),
    Check(name: "2 of callers who swap the same texts, no two succeed", body: swapsHaveOneWinner),
    Check(name: "2 a swap is there after reopening", body: keepsSwaps),
  ]
}

extension ClusterStore {
  fileprivate func demandSwap(_ key: String, from old: String?, to new: String) throws {
    try demand(try replace(key, expecting: old, with: new), "a swap of '\(key)' from what it has is refused")
  }

  /// Compares bytes, because Swift treats canonically equivalent Unicode strings as equal.
  fileprivate func has(_ text: String?, under key: String) throws -> Bool {
    try value(of: key).map { Array($0.utf8) } == text.map { Array($0.utf8) }
  }
}

private func keepsTexts(_ open: ClusterStoreConformance.Open) throws {
  let store = try open()
  let entries = [
    ("a", "two\nlines\n"), ("a/b", " \"quoted\" \\ "), ("A", "\u{FEFF}e\u{301} 🌌"), ("a b?&=\"ü", "\0"),
    ("long", String(repeating: "0123456789", count: 2000)),
  ]
  for (key, text) in entries {
    try demand(try store.has(nil, under: key), "'\(key)' has a text before it was given one")
    try store.demandSwap(key, from: nil, to: text)
  }
  for (key, text) in entries { try demand(try store.has(text, under: key), "'\(key)' has not the text it was given") }
}

private func readsAreFresh(_ open: ClusterStoreConformance.Open) throws {
  let stores = [try open(), try open(), try open()]
  var text: String?
  for step in 0..<12 {
    for store in stores { try demand(try store.has(text, under: "key"), "a read misses a swap that has returned") }
    try stores[step % stores.count].demandSwap("key", from: text, to: "\(step)")
    text = "\(step)"
  }
}

private func comparesValues(_ open: ClusterStoreConformance.Open) throws {
  let store = try open()
  func demandRefusals(of wrong: [String?], at text: String?) throws {
    for old in wrong {
      let happened = try store.replace("key", expecting: old, with: text ?? "new")
      try demand(!happened, "a swap from '\(old ?? "nothing")' succeeds at '\(text ?? "nothing")'")
      _ = try store.replace("key", expecting: old, with: "other")
      try demand(try store.has(text, under: "key"), "a swap that was refused has changed the text")
    }
  }
  try demandRefusals(of: ["", "new"], at: nil)
  try store.demandSwap("key", from: nil, to: "caf\u{E9}")
  try demandRefusals(of: [nil, "", "caf", "caf\u{E9}\n", "Caf\u{E9}", "cafe\u{301}"], at: "caf\u{E9}")
  // Another client rewrites the same value. The next swap must still succeed, because only values are compared.
  try open().demandSwap("key", from: "caf\u{E9}", to: "caf\u{E9}")
  try store.demandSwap("key", from: "caf\u{E9}", to: "tea")
}

private func swapsHaveOneWinner(_ open: @escaping ClusterStoreConformance.Open) throws {
  let won = Mutex<[Int]>([])
  try onThreads(4) { _ in
    let store = try open()
    for _ in 0..<25 {
      let old = try store.value(of: "key")
      let count = (old.flatMap { Int($0) } ?? 0) + 1
      if try store.replace("key", expecting: old, with: "\(count)") { won.withLock { $0.append(count) } }
    }
  }
  let counts = won.withLock { $0 }
  try demand(
    !counts.isEmpty && Set(counts).count == counts.count, "two callers won the same swap, or no caller won any")
  let last = try open().value(of: "key").flatMap { Int($0) } ?? 0
  try demand(counts.allSatisfy { $0 <= last }, "a swap that was won is lost")
}

private func keepsSwaps(_ open: ClusterStoreConformance.Open) throws {
  var text: String?
  for step in 0..<4 {
    try open().demandSwap("key", from: text, to: "\(step)")
    text = "\(step)"
    try demand(try open().has(text, under: "key"), "another opening finds an older state")
  }
}
