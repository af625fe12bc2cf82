#if KeyServices
  import BorealisBackupSink
  public import BorealisKeyProvider
  import BorealisParsing
  import BorealisS3
  public import Foundation

  /// A symmetric key in AWS KMS, or in a service with the same API.
  ///
  /// Credentials, the Region and the endpoint are found as the AWS CLI finds them. The caller needs the permissions
  /// `kms:Encrypt` and `kms:Decrypt`.
  public struct KMSKey: KeyProvider {
    private let key: String
    private let client: ServiceClient
    /// `kms:` followed by the key's ID, ARN or alias.
    public var name: String { "kms:" + key }

    /// Uses the key with an ID, an ARN or an alias such as `alias/orders`.
    ///
    /// Prefer an ID or an ARN if you rotate keys. Once an alias points to another KMS key, the alias can no longer be
    /// used to unwrap the data keys that the former KMS key has wrapped.
    public init(_ key: String, environment: [String: String] = ProcessInfo.processInfo.environment) {
      (self.key, client) = (key, ServiceClient(environment: environment, timeout: .seconds(4)))
    }

    /// Calls `Encrypt`.
    public func wrap(_ dataKey: [UInt8]) throws(KeyProviderError) -> [UInt8] {
      try call("Encrypt", Request(key: key, plaintext: Data(dataKey)), for: "CiphertextBlob")
    }
    /// Calls `Decrypt`.
    public func unwrap(_ wrappedKey: [UInt8]) throws(KeyProviderError) -> [UInt8] {
      try call("Decrypt", Request(key: key, ciphertext: Data(wrappedKey)), for: "Plaintext")
    }

    private struct Request: Encodable {
      enum CodingKeys: String, CodingKey {
        case key = "KeyId"
        case plaintext = "Plaintext"
        case ciphertext = "CiphertextBlob"
        case context = "EncryptionContext"
      }
      let key: String
      var plaintext: Data?
      var ciphertext: Data?
      let context: [String: String] = ["borealis": "data-key"]
    }

    private func call(_ operation: String, _ request: Request, for output: String) throws(KeyProviderError) -> [UInt8] {
      let parts = key.split(separator: ":", omittingEmptySubsequences: false)
      guard let region = parts.count >= 6 && parts[0] == "arn" ? String(parts[3]) : client.region, !region.isEmpty,
        region.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") })
      else {
        throw KeyProviderError(.invalid, key: name, "its Region is unknown; use the key's ARN, or set AWS_REGION")
      }
      let body: [UInt8] = Array(JSONText.encode(request).utf8)
      let (status, json): (Int, [String: Any])
      do {
        (status, json) = try client.call("TrentService." + operation, of: "kms", in: region, body: body)
      } catch { throw KeyProviderError(error, key: name) }
      if status == 200, let result = (json[output] as? String).flatMap({ Data(base64Encoded: $0) }) {
        return Array(result)
      }
      let type = String((json["__type"] as? String)?.split(separator: "#").last ?? "HTTP \(status)")
      let (code, advice) = Self.meaning(of: type, status: status)
      let message = ((json["message"] ?? json["Message"]) as? String).map { " (\($0.prefix(300)))" } ?? ""
      throw KeyProviderError(code, key: name, "KMS answered \(type)\(message); \(advice)")
    }
    private static func meaning(of type: String, status: Int) -> (KeyProviderError.Code, String) {
      switch type {
      case "NotFoundException": (.notFound, "check the key and its Region")
      case "InvalidCiphertextException", "IncorrectKeyException":
        (.wrongKey, "specify the key with which the data was encrypted")
      case "DisabledException", "KMSInvalidStateException": (.denied, "enable the key, or cancel its deletion")
      case "AccessDeniedException": (.denied, "allow kms:Encrypt and kms:Decrypt for these credentials")
      case "ThrottlingException": (.unavailable, "try again later")
      default: status >= 500 ? (.unavailable, "try again later") : (.invalid, "check the key and the credentials")
      }
    }
  }

  extension KeyProvider where Self == KMSKey {
    /// A key in AWS KMS.
    public static func kms(_ key: String) -> KMSKey { KMSKey(key) }
  }

  extension KeyProviderError {
    /// Creates the error of a request that got no answer.
    init(_ error: BackupSinkError, key: String) {
      self.init(error.code == .unavailable ? .unavailable : .invalid, key: key, error.detail)
    }
  }
#endif
