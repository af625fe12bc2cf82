import Borealis
import BorealisEncryption

/// The outcome of wrapping and unwrapping random bytes with one of the service's current keys.
struct KeyProbe: Sendable {
  let key: String
  /// The bytes as the newest version has wrapped them, or nil if the key cannot be used.
  private(set) var sample: WrappedKey?
  private(set) var problem: String?

  /// Asks the key's provider; blocks.
  init(_ key: String) {
    self.key = key
    do { sample = WrappedKey(keyName: key, bytes: try Keyring.probe(platform.provider(ofKey: key))) } catch {
      problem = "\(error)"
    }
  }
}

/// Finds out which key a stored data key needs; it asks the providers, and so blocks.
///
/// The name in an envelope does not decide that, because a key file may have been moved or replaced. Only the service's
/// own keys are asked, so stored data cannot make it contact anything else.
struct KeyJudge {
  /// A key that some data needs besides the newest version of its own.
  struct Need: Equatable {
    let key: String
    var version: Int?
    /// Why the service cannot rewrap the data key, or nil if it can.
    var obstacle: String?
  }

  let probes: [KeyProbe]
  let formerKeys: [String]
  private var providers: [String: any KeyProvider] = [:]
  /// The outcome of each attempt to unwrap, by the key and the wrapped bytes.
  private var outcomes: [[String]: KeyProviderError?] = [:]
  /// The keys that are not asked again, because each request would wait for its timeout.
  private var unreachable: [String: KeyProviderError] = [:]

  init(probes: [KeyProbe], formerKeys: [String]) { (self.probes, self.formerKeys) = (probes, formerKeys) }

  func sample(of key: String) -> WrappedKey? { probes.first { $0.key == key }?.sample }

  /// Returns what the data keys of an item need, without repetitions.
  mutating func needs(of item: KeyItem) -> [Need] {
    var all: [Need] = []
    for wrapped in item.found.wrapped { all += needs(of: wrapped, wanted: item.key) }
    for wrapped in item.found.fixed {
      let obstacle: String =
        "files of lost commits and spools keep their key; recover and remove them, or start the cluster"
      all += needs(of: wrapped, wanted: nil).map { Need(key: $0.key, version: $0.version, obstacle: obstacle) }
    }
    for key in item.found.named where item.key == nil ? formerKeys.contains(key) : key != item.key {
      if !all.contains(where: { $0.key == key && $0.obstacle == nil }) { all.append(Need(key: key)) }
    }
    return all.reduce(into: []) { unique, need in if !unique.contains(need) { unique.append(need) } }
  }
  /// With nil for `wanted`, the newest version of any current key will do.
  private mutating func needs(of wrapped: WrappedKey, wanted: String?) -> [Need] {
    let version: Int? = platform.plantedBug == .ignoreKeyVersions ? nil : wrapped.version
    if wanted ?? wrapped.keyName == wrapped.keyName, let newest = sample(of: wrapped.keyName),
      version ?? .max >= newest.version ?? 0, failure(toUnwrap: wrapped, with: wrapped.keyName) == nil
    {
      return []
    }
    let known: [String] = formerKeys + probes.map(\.key)
    var failures: [(key: String, error: KeyProviderError)] = []
    for key in known.filter({ $0 == wrapped.keyName }) + known.filter({ $0 != wrapped.keyName }) {
      guard let error = failure(toUnwrap: wrapped, with: key) else { return [Need(key: key, version: version)] }
      failures.append((key, error))
    }
    let obstacle: String =
      failures.first { $0.key == wrapped.keyName }.map { "\($0.error)" }
      ?? "the service does not know this key; specify it with --other-key"
    // A former key that has not answered may be the same key under another name.
    let doubtful: [String] = failures.filter { ![.wrongKey, .notFound].contains($0.error.code) }.map(\.key)
      .filter { $0 != wrapped.keyName && formerKeys.contains($0) }
    return ([wrapped.keyName] + doubtful).map { Need(key: $0, version: version, obstacle: obstacle) }
  }

  /// Returns the current key that a former one is another name for, such as the ARN and an alias of one key in KMS.
  mutating func currentKey(behind former: String) -> String? {
    for sample in probes.compactMap(\.sample) where failure(toUnwrap: sample, with: former) == nil {
      return sample.keyName
    }
    return nil
  }

  private mutating func failure(toUnwrap wrapped: WrappedKey, with key: String) -> KeyProviderError? {
    if let known = outcomes[[key, wrapped.hexDigits]] { return known }
    if let error = unreachable[key] { return error }
    var failure: KeyProviderError?
    do {
      let provider: any KeyProvider = try providers[key] ?? platform.provider(ofKey: key)
      providers[key] = provider
      _ = try provider.unwrap(wrapped.bytes)
    } catch { failure = error as? KeyProviderError ?? KeyProviderError(.invalid, key: key, "\(error)") }
    if failure?.code == .unavailable { unreachable[key] = failure }
    outcomes.updateValue(failure, forKey: [key, wrapped.hexDigits])
    return failure
  }
}
