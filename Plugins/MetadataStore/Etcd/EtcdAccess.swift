#if Etcd
  import BorealisHTTPClient
  import BorealisMetadataStore
  import BorealisSystem
  import Foundation

  /// The validated endpoints of an etcd cluster, and the credentials for mutual TLS.
  struct EtcdAccess: Equatable, Sendable {
    /// The endpoints, each in the form `scheme://host:port`.
    private(set) var addresses: [String]
    let credentials: HTTPIdentity?

    init(endpoints: [String], bundle: String?) throws(MetadataStoreError) {
      addresses = try Self.addresses(of: endpoints, usesTLS: bundle != nil)
      credentials = try bundle.map(Self.credentials)
    }
    /// Replaces the endpoints, and keeps the credentials.
    mutating func use(endpoints: [String]) throws(MetadataStoreError) {
      addresses = try Self.addresses(of: endpoints, usesTLS: credentials != nil)
    }
    private static func addresses(of endpoints: [String], usesTLS: Bool) throws(MetadataStoreError) -> [String] {
      guard !endpoints.isEmpty else { throw MetadataStoreError(.unavailable, "no etcd endpoint was specified") }
      return try endpoints.map { endpoint throws(MetadataStoreError) in
        guard let address = Self.address(endpoint, scheme: usesTLS ? "https" : "http") else {
          throw MetadataStoreError(
            .unavailable, "'\(endpoint)' is not a valid etcd endpoint",
            advice: "use host:port, http://host:port or https://host:port")
        }
        return address
      }
    }

    private static func address(_ endpoint: String, scheme: String) -> String? {
      let form = /(?:(https?):\/\/)?([A-Za-z0-9_][A-Za-z0-9_.\-]*|\[[0-9A-Fa-f:.]+\]):([0-9]{1,5})/
      guard endpoint.utf8.allSatisfy({ $0 < 128 }),
        let (_, given, host, digits) = endpoint.wholeMatch(of: form)?.output,
        let port = UInt16(digits), port != 0
      else { return nil }
      var bytes = in6_addr()
      if host.hasPrefix("["), inet_pton(AF_INET6, String(host.dropFirst().dropLast()), &bytes) != 1 { return nil }
      return "\(given ?? scheme[...])://\(host):\(port)"
    }

    /// Splits a bundle into its parts, because libcurl would trust every certificate in it as a CA, even the client's.
    private static func credentials(at path: String) throws(MetadataStoreError) -> HTTPIdentity {
      guard let text = Files.text(of: path) else {
        throw MetadataStoreError(.unavailable, "could not read the etcd certificate bundle \(path)")
      }
      let blocks = text.components(separatedBy: "-----BEGIN ").dropFirst().map { "-----BEGIN " + $0 }
      let certificates = blocks.filter { $0.hasPrefix("-----BEGIN CERTIFICATE-----") }
      guard let key = blocks.first(where: { $0.contains("PRIVATE KEY-----") }), !key.contains("ENCRYPTED"),
        certificates.count >= 2
      else {
        throw MetadataStoreError(
          .unavailable, "\(path) is not a valid etcd certificate bundle",
          advice: "provide a PEM file with the unencrypted client key, the client certificate and the CA certificate")
      }
      return HTTPIdentity(key: key, certificate: certificates[0], authority: certificates.dropFirst().joined())
    }
  }
#endif
