import BorealisCrypto
public import BorealisKeyProvider
import BorealisSystem

/// A key of 32 random bytes in a file, or in a systemd credential.
///
/// The file holds the bytes as they are, as 64 hexadecimal digits, or in Base64. It is read at every use. Keep it on
/// another disk than the data, and keep a copy: without it, neither the volume nor its backups can be read.
public struct FileKey: KeyProvider {
  /// `file:PATH` or `credential:NAME`.
  public let name: String
  /// The path, or nil for a credential that this process was not given.
  private let path: String?

  /// Uses a file that only its owner can read.
  public init(path: String) {
    var directory = [CChar](repeating: 0, count: Int(PATH_MAX))
    let current =
      path.hasPrefix("/")
      ? nil
      : getcwd(&directory, directory.count).map { _ in
        String(decoding: directory.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
      }
    let absolute = current.map { $0 + "/" + path } ?? path
    (name, self.path) = ("file:" + absolute, absolute)
  }
  /// Uses a credential that systemd passes to the service with `LoadCredentialEncrypted=` or `LoadCredential=`.
  ///
  /// - Parameters:
  ///   - credential: The name of the credential.
  ///   - directory: The directory of the credentials; the default is `$CREDENTIALS_DIRECTORY`.
  public init(credential: String, in directory: String? = nil) {
    let directory = directory ?? getenv("CREDENTIALS_DIRECTORY").map { String(cString: $0) }
    (name, path) = (
      "credential:" + credential, credential.contains("/") ? nil : directory.map { $0 + "/" + credential }
    )
  }

  /// Returns the key with a name that begins with `file:` or `credential:`, and nil for any other name.
  package static func named(_ name: String) -> FileKey? {
    let rest = String(name.drop { $0 != ":" }.dropFirst())
    return name.hasPrefix("file:")
      ? FileKey(path: rest) : name.hasPrefix("credential:") ? FileKey(credential: rest) : nil
  }

  /// Creates a file with a new key, and never replaces an existing file.
  @discardableResult
  public static func create(at path: String) throws(KeyProviderError) -> FileKey {
    let (key, text) = (FileKey(path: path), Crypto.random(32).hexDigits + "\n")
    do { try Files.writeOnce(text, to: path, mode: 0o600) } catch {
      throw KeyProviderError(.invalid, key: key.name, "\(error)")
    }
    guard Files.text(of: path) == text else {
      throw KeyProviderError(.invalid, key: key.name, "the file exists, and was not changed; choose another path")
    }
    return key
  }

  private func cipher() throws(KeyProviderError) -> SIVCipher {
    func failure(_ code: KeyProviderError.Code, _ detail: String) -> KeyProviderError {
      KeyProviderError(code, key: name, detail)
    }
    guard let path else {
      throw failure(
        .notFound, "this process has no such credential; start it with LoadCredentialEncrypted= in its systemd unit")
    }
    var status = stat()
    guard stat(path, &status) == 0, access(path, R_OK) == 0 else {
      let isDenied = errno == EACCES
      throw failure(
        isDenied ? .denied : .notFound,
        "\(Files.reason()); \(isDenied ? "let this user read" : "restore") \(path), or specify the right key")
    }
    // The group permissions of a credential are ignored, because they only reflect the access control list with which
    // systemd grants the service access.
    guard status.st_mode & (name.hasPrefix("file:") ? 0o077 : 0o007) == 0 || status.st_mode & S_IFMT != S_IFREG else {
      throw failure(.invalid, "other users have access to the file; run `chmod 600 \(path)`")
    }
    let bytes = status.st_mode & S_IFMT == S_IFREG ? Files.bytes(of: path, bytesMax: 1024) : []
    let text = String(decoding: bytes, as: UTF8.self).filter { !$0.isWhitespace && $0 != "\u{FEFF}" }[...]
    let forms = [bytes, [UInt8](hexDigits: text), Crypto.bytes(base64: text)]
    guard let key = forms.compactMap(\.self).first(where: { $0.count == 32 }), SIVCipher.isAvailable else {
      throw failure(
        .invalid, "it is not a file with 32 bytes, raw, hexadecimal or in Base64; create one with `borealis key create`"
      )
    }
    return SIVCipher(key: Crypto.derive(from: key, purpose: "wrapping"))
  }

  /// Encrypts a data key with AES-256-SIV.
  public func wrap(_ dataKey: [UInt8]) throws(KeyProviderError) -> [UInt8] {
    try cipher().seal(dataKey, context: "data key")
  }
  /// Decrypts a data key.
  public func unwrap(_ wrappedKey: [UInt8]) throws(KeyProviderError) -> [UInt8] {
    guard let dataKey = try cipher().open(wrappedKey, context: "data key") else {
      throw KeyProviderError(
        .wrongKey, key: name, "it is not the key with which the data was encrypted; restore the original key")
    }
    return dataKey
  }
}

extension KeyProvider where Self == FileKey {
  /// A key in a file that only its owner can read.
  public static func file(_ path: String) -> FileKey { FileKey(path: path) }
  /// A key in a systemd credential.
  public static func credential(_ name: String) -> FileKey { FileKey(credential: name) }
}
