#if KeyServices
  import BorealisBackupSink
  public import BorealisKeyProvider
  import BorealisParsing
  import BorealisS3
  import BorealisSystem
  public import Foundation

  /// A key in the transit secrets engine of HashiCorp Vault or OpenBao.
  ///
  /// It uses `VAULT_ADDR`, `VAULT_CACERT` and `VAULT_NAMESPACE`. The token is in the file that `VAULT_TOKEN_FILE`
  /// names, or else in `VAULT_TOKEN`, or else in `~/.vault-token`. A file is read at every use, so Vault Agent can
  /// replace it. The token needs `read` on `MOUNT/keys/KEY`, and `update` on `MOUNT/encrypt/KEY` and
  /// `MOUNT/decrypt/KEY`.
  public struct VaultKey: KeyProvider {
    private let path: String
    private let environment: [String: String]
    private let client: ServiceClient
    /// `vault:` followed by the path.
    public var name: String { "vault:" + path }

    /// Uses the key at `MOUNT/KEY`, such as `transit/orders`.
    public init(_ path: String, environment: [String: String] = ProcessInfo.processInfo.environment) {
      (self.path, self.environment) = (path, environment.filter { !$0.value.isEmpty })
      client = ServiceClient(environment: environment, timeout: .seconds(4))
    }

    /// Encrypts with the newest version of the key.
    public func wrap(_ dataKey: [UInt8]) throws(KeyProviderError) -> [UInt8] {
      // The key is looked up first, because a request to encrypt with a misspelled name would create a new key.
      _ = try call("keys", nil)
      let data = try call("encrypt", ["plaintext": Data(dataKey).base64EncodedString()])
      guard let text = data["ciphertext"] as? String else { throw unexpectedAnswer }
      return Array(text.utf8)
    }
    /// Decrypts with the version that the ciphertext names.
    public func unwrap(_ wrappedKey: [UInt8]) throws(KeyProviderError) -> [UInt8] {
      let data = try call("decrypt", ["ciphertext": String(decoding: wrappedKey, as: UTF8.self)])
      guard let key = (data["plaintext"] as? String).flatMap({ Data(base64Encoded: $0) }) else {
        throw unexpectedAnswer
      }
      return Array(key)
    }

    private func failure(_ code: KeyProviderError.Code, _ detail: String) -> KeyProviderError {
      KeyProviderError(code, key: name, detail)
    }
    private var unexpectedAnswer: KeyProviderError {
      failure(.invalid, "the answer is not that of a transit secrets engine; check VAULT_ADDR and the mount")
    }
    private func headers() throws(KeyProviderError) -> [String: String] {
      let named: String? = environment["VAULT_TOKEN_FILE"]
      let file: String = named ?? AWSSettings(environment).home + "/.vault-token"
      let text: String? = (named == nil ? environment["VAULT_TOKEN"] : nil) ?? Files.text(of: file)
      guard let token = text?.trimmingCharacters(in: .whitespacesAndNewlines), !token.isEmpty else {
        throw failure(.invalid, "\(named == nil ? "set VAULT_TOKEN, or " : "")write the token to \(file)")
      }
      var headers = ["x-vault-token": token, "x-vault-request": "true", "content-type": "application/json"]
      headers["x-vault-namespace"] = environment["VAULT_NAMESPACE"]
      return headers
    }

    private func call(_ operation: String, _ request: [String: String]?) throws(KeyProviderError) -> [String: Any] {
      let parts = path.split(separator: "/", omittingEmptySubsequences: false)
      let isPlain = path.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_./".contains($0)) }
      guard isPlain, parts.count >= 2, parts.allSatisfy({ !$0.isEmpty && !$0.hasPrefix(".") }) else {
        throw failure(.invalid, "use the form vault:MOUNT/KEY, such as vault:transit/orders")
      }
      guard let address = environment["VAULT_ADDR"] else { throw failure(.invalid, "set VAULT_ADDR") }
      guard address.lowercased().hasPrefix("https:") || ServiceClient.isLoopback(address) else {
        throw failure(.invalid, "data keys would cross the network unencrypted; use https:// in VAULT_ADDR")
      }
      let target = "/v1/" + (parts.dropLast() + [operation[...]] + parts.suffix(1)).joined(separator: "/")
      let (headers, status, json): ([String: String], Int, [String: Any])
      headers = try self.headers()
      do {
        (status, json) = try client.send(
          target, to: address, headers: headers, body: request.map { Array(JSONText.encode($0).utf8) },
          certificateAuthorities: environment["VAULT_CACERT"])
      } catch { throw KeyProviderError(error, key: name) }
      if status == 200 { return json["data"] as? [String: Any] ?? [:] }
      let errors = (json["errors"] as? [String] ?? []).joined(separator: " ").split(whereSeparator: \.isWhitespace)
      let message =
        "Vault answered HTTP \(status)" + (errors.isEmpty ? "" : " (\(errors.joined(separator: " ").prefix(300)))")
      if status == 404 || message.contains("key not found") {
        throw failure(.notFound, "\(message); check the mount and the key")
      }
      if status == 403 { throw failure(.denied, "\(message); check the token and its policy") }
      if message.contains("too old") { throw failure(.denied, "\(message); lower the key's min_decryption_version") }
      if status == 400, operation == "decrypt" {
        throw failure(.wrongKey, "\(message); specify the key with which the data was encrypted")
      }
      throw failure(status == 400 ? .invalid : .unavailable, "\(message); check that Vault is running and unsealed")
    }
  }

  extension KeyProvider where Self == VaultKey {
    /// A key in the transit secrets engine of Vault.
    public static func vault(_ path: String) -> VaultKey { VaultKey(path) }
  }
#endif
