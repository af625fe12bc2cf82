#if API
  import BorealisAWSProtocol
  import BorealisCrypto
  import BorealisSystem
  import CBorealisTCP

  extension TLSStream: TLSFilter {}

  /// The PEM files with which the API serves TLS, which are read again for each connection.
  package struct APICertificate: Sendable {
    let path: String
    private let key: String

    /// Returns nil unless the files hold a certificate and its key; blocks.
    package init?(path: String, key: String) {
      (self.path, self.key) = (path, key)
      guard makeSession() != nil else { return nil }
    }

    func makeSession() -> TLSStream? { TLSStream(certificate: path, key: key) }

    /// Whether the file includes its root certificate, so that clients can use it as their CA bundle; blocks.
    var includesRoot: Bool { withChain { $0.contains { X509_self_signed($0, 0) == 1 } } }

    /// Returns the first name for which the certificate is valid, trying `hosts` and then its common name; blocks.
    func host(among hosts: [String]) -> String? {
      withChain { chain in
        guard let own = chain.first else { return nil }
        var name = [CChar](repeating: 0, count: 256)
        _ = borealis_tls_name(own, &name, 256)
        let common = String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        return (hosts + [common]).first { host in
          !host.isEmpty && !host.contains("*") && !host.contains(" ")
            && (X509_check_ip_asc(own, host, 0) == 1 || X509_check_host(own, host, 0, 0, nil) == 1)
        }
      }
    }

    private func withChain<Value>(_ body: ([OpaquePointer]) -> Value) -> Value {
      var chain: [OpaquePointer] = []
      if let file = BIO_new_file(path, "r") {
        while let certificate = PEM_read_bio_X509(file, nil, nil, nil) { chain.append(certificate) }
        BIO_free(file)
      }
      defer {
        for certificate in chain { X509_free(certificate) }
        ERR_clear_error()
      }
      return body(chain)
    }
  }
#endif
