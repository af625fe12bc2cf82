/// A key that encrypts the data keys of a cluster, like a KMS key in Aurora.
///
/// Install one with `Encryption(key: MyKey())` from `BorealisEncryption`, and test it with `KeyProviderConformance`. A
/// provider never sees the data, and is called only when a process starts, for a key rotation, and about once a minute
/// to check that the key still works.
///
/// ## Contract
///
/// The conformance suite cites these numbers.
///
/// 1. `unwrap` returns the data key that `wrap` was given, also in another process. A data key has 32 bytes.
/// 2. A wrapped key has at most 2,048 bytes, and does not contain the data key.
/// 3. `unwrap` throws if the wrapped key was altered or was made by another key. It never returns other bytes.
/// 4. Calls may block and may come from several threads at once. They never run on Swift's cooperative pool.
/// 5. `name` has 1 to 1,024 bytes, is the same in every process, and contains no secret.
public protocol KeyProvider: Sendable {
  /// The name of the key, such as `file:/etc/borealis/orders.key`.
  ///
  /// It appears in messages, and is stored with each data key that this key has wrapped.
  var name: String { get }
  /// Encrypts a data key with the newest version of this key.
  func wrap(_ dataKey: [UInt8]) throws(KeyProviderError) -> [UInt8]
  /// Decrypts what `wrap` has returned, with whichever version of this key made it.
  func unwrap(_ wrappedKey: [UInt8]) throws(KeyProviderError) -> [UInt8]
}

/// A failure of a key provider.
public struct KeyProviderError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// The key service cannot be reached; the same call may succeed later.
    case unavailable
    /// The key is disabled, or this process may not use it; a running cluster stops if the error persists.
    case denied
    /// The key does not exist.
    case notFound
    /// The wrapped key was made by another key, or was altered.
    case wrongKey
    /// The name, the settings or the contents of the key are not valid.
    case invalid
  }
  /// The kind of failure.
  public let code: Code
  /// The name of the key.
  public let key: String
  /// A description of the cause and the remedy.
  public let detail: String

  /// Creates an error for the key with the name `key`.
  public init(_ code: Code, key: String, _ detail: String) { (self.code, self.key, self.detail) = (code, key, detail) }
  /// A one-line message with the key, the cause and the remedy.
  public var description: String { "the key \(key) cannot be used: \(detail)" }
}
