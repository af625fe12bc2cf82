import Borealis
import BorealisEncryption
import BorealisSystem

/// Applies key rotations to one machine's storage nodes; all calls block.
///
/// The roster of an encrypted volume names each key that the cluster has had (`VolumeKey`), the current one last.
final class NodeKeys: Sendable {
  typealias Resolver = @Sendable (_ name: String) -> (any KeyProvider)?
  private struct State: Sendable {
    var keyring: Keyring?
    var watch: KeyWatch?
    /// The key that wraps the data keys of the nodes.
    var applied: VolumeKey?
    /// Why a later key could not be applied, and when that is tried again.
    var failure: (text: String, until: Instant)?
  }
  private let resolve: Resolver
  private let state = Guarded(State())
  private let rotating = Guarded(())

  init(_ resolve: @escaping Resolver) { self.resolve = resolve }

  func check(_ key: VolumeKey) throws(MachinesError) {
    do { try key.verify(resolve(key.name)) } catch { throw MachinesError(error) }
  }
  /// Checks the current key of a roster, and returns the keyring, or nil if the volume is not encrypted.
  func open(_ roster: Roster) throws(MachinesError) -> Keyring? {
    guard let keys = roster.keys, let current = keys.last else { return nil }
    if let known = state.withLock({ $0.applied == current ? $0.keyring : nil }) { return known }
    try check(current)
    var names: [String] = []
    for key in keys where key.name != current.name && !names.contains(key.name) { names.append(key.name) }
    let keyring = Keyring(key: resolve(current.name), otherKeys: names.compactMap(resolve))
    state.withLock { ($0.keyring, $0.applied) = (keyring, current) }
    return keyring
  }
  /// Starts checking periodically that the key is still usable, if the volume is encrypted.
  func watch(
    onEvent: @escaping @Sendable (LogLevel, String) -> Void, onRevoked: @escaping @Sendable (KeyProviderError) -> Void
  ) {
    state.withLock { state in
      state.watch = state.keyring.map { keyring in
        KeyWatch(keyring) { problem in
          onEvent(problem == nil ? .info : .error, problem.map { "\($0)" } ?? "the key can be used again")
        } onRevoked: {
          onRevoked($0)
        }
      }
    }
  }
  var wrappedKeys: [WrappedKey] { state.withLock { $0.keyring }?.nodeKeys ?? [] }
  func stop() { state.withLock { $0.watch }?.stop() }

  /// Rewraps the data keys of the running nodes if the roster has a later key.
  func follow(_ roster: Roster?) {
    rotating.withLock { _ in
      let known = state.withLock { $0 }
      guard let keyring = known.keyring, let current = roster?.keys?.last, current != known.applied,
        SystemClock.now >= known.failure?.until ?? .zero
      else { return }
      do {
        let key = resolve(current.name)
        try current.verify(key)
        if let key { try keyring.rotate(to: key) }
        state.withLock { ($0.applied, $0.failure) = (current, nil) }
      } catch {
        let retry = SystemClock.now.advanced(byMilliseconds: 5000)
        state.withLock { $0.failure = ("the key rotation is not complete: \(error)", retry) }
      }
    }
  }
  /// A value that identifies the applied key (`VolumeKey.probe`), and the error of the last rotation or key check.
  var report: (probe: String?, problem: String?) {
    let known = state.withLock { $0 }
    return (known.applied?.probe, known.failure?.text ?? known.watch?.report.problem.map { "\($0)" })
  }
}
