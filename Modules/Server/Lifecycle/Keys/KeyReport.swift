import BorealisEncryption

/// What still needs a former key or key version of a service, which `borealis key status` prints.
package struct KeyReport: Codable, Equatable, Sendable {
  package struct Key: Codable, Equatable, Sendable {
    /// The reference, such as `file:/etc/borealis.key`.
    package let key: String
    /// The names under which requests select the key; a former key has none.
    package let names: [String]
    package var mayBeDiscarded: Bool = false
    /// The newest version of a current key in Vault.
    package var newestVersion: Int?
    /// The oldest version of that key that anything needs, or nil if something could not be examined.
    package var oldestNeededVersion: Int?
    /// Why a current key cannot be used, or why a former one must be kept although nothing needs it under that name.
    package var problem: String?
  }
  package struct Need: Codable, Equatable, Sendable {
    package let item: String
    /// The reference to the needed key, or nil if the item could not be examined and so may need any.
    package let key: String?
    package let version: Int?
    package let reason: String
  }

  package private(set) var keys: [Key]
  package let needs: [Need]

  /// Draws the conclusions; `aliases` has the current key for each former one that is only another name for it.
  init(needs: [Need], catalog: Catalog, probes: [KeyProbe], aliases: [String: String]) {
    self.needs = needs
    let isCertain: Bool = needs.allSatisfy { $0.key != nil }
    keys = probes.map { probe in
      let names: [String] = (catalog.keys ?? [:]).filter { $0.value == probe.key }.keys.sorted()
      var key = Key(key: probe.key, names: names, newestVersion: probe.sample?.version, problem: probe.problem)
      let versions: [Int] = needs.filter { $0.key == probe.key }.compactMap(\.version)
      if isCertain, let newest = key.newestVersion { key.oldestNeededVersion = min(newest, versions.min() ?? newest) }
      return key
    }
    for former in catalog.formerKeys ?? [] {
      let problem: String? = aliases[former].map { "it is the same key as \($0), which is in use" }
      let isFree: Bool = isCertain && problem == nil && !needs.contains { $0.key == former }
      keys.append(Key(key: former, names: [], mayBeDiscarded: isFree, problem: problem))
    }
  }

  /// Whether every former key and every former version may be discarded.
  package var isComplete: Bool { needs.isEmpty && keys.allSatisfy { $0.mayBeDiscarded || !$0.names.isEmpty } }

  // MARK: The health check

  /// Returns the entry of `Catalog.releasedKeys` for a former key, or for the former versions of a current one.
  private static func label(of key: Key) -> String? {
    key.names.isEmpty ? key.key : key.newestVersion.flatMap { $0 > 1 ? "\(key.key) before version \($0)" : nil }
  }
  /// Returns the new value of `Catalog.releasedKeys`; an item that cannot be examined does not take a release back.
  func released(after earlier: [String]) -> [String] {
    let isCertain: Bool = needs.allSatisfy { $0.key != nil }
    return keys.filter { key in !needs.contains { $0.key == key.key } }.compactMap(Self.label(of:))
      .filter { isCertain || earlier.contains($0) }
  }
  /// Returns a message for each key that is needed besides the newest current ones, or may be unless it is `released`.
  func warnings(released: [String]) -> [String] {
    func list(_ needs: [Need]) -> String {
      let items: [String] = needs.map(\.item).reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
      return items.prefix(3).joined(separator: ", ") + (items.count > 3 ? " and \(items.count - 3) more" : "")
    }
    let unknown: [Need] = needs.filter { $0.key == nil }
    let others: [String] = Set(needs.compactMap(\.key)).subtracting(keys.map(\.key)).sorted()
    // A current key that cannot be used has a finding of its own.
    let examined: [Key] = keys.filter { $0.names.isEmpty || $0.problem == nil } + others.map { Key(key: $0, names: []) }
    return examined.compactMap { key in
      let (own, label): ([Need], String?) = (needs.filter { $0.key == key.key }, Self.label(of: key))
      let advice: String = "keep it, and see `borealis key status`"
      guard own.isEmpty else { return "the key \(label ?? key.key) is still needed by \(list(own)); \(advice)" }
      guard let label, !unknown.isEmpty, !released.contains(label) else { return nil }
      return "the key \(label) may still be needed by \(list(unknown)), which could not be examined; \(advice)"
    }
  }
}
