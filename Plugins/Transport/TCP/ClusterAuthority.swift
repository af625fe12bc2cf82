import BorealisCrypto
import BorealisSystem
import CBorealisTCP

/// The certificate authority of one cluster, which issues the bundles with which processes authenticate each other.
///
/// The authority's file lets its holder join the cluster in any role, so keep it secret. The cluster's processes need
/// only their bundles, and run without this file.
package struct ClusterAuthority: Sendable {
  /// The roles of the cluster's own processes.
  ///
  /// `makeApplicationBundle(named:at:)` issues the more restricted bundle of an application.
  package enum Role: String, Sendable {
    /// The holder runs storage nodes.
    case node
    /// The holder runs writers and readers, a failover controller or a Region, and cannot act as a storage node.
    case host
  }
  private let path: String

  /// Uses the authority at `path`, or creates one that is valid for ten years.
  ///
  /// A new file is durable on return, and only its owner can read it.
  package init(at path: String) throws(TCPError) {
    self.path = path
    guard !Files.exists(path) else { return }
    let text = try issue("Borealis authority \(UInt32.random(in: 1...UInt32.max))", by: nil)
    do { try Files.writeOnce(text, to: path, mode: 0o600) } catch { throw TCPError(.certificates, path, error.detail) }
  }

  /// Writes a bundle with a new key, its certificate and the authority's certificate.
  ///
  /// The file is durable on return, and only its owner can read it.
  ///
  /// - Parameters:
  ///   - role: The role in which the holder may act.
  ///   - name: A display name, of which the first 59 characters are kept.
  ///   - bundle: The path of the file, for `TCPOptions.Security.mutualTLS`.
  ///   - addresses: The subject alternative names, which are needed if a server such as etcd also uses the certificate.
  ///     Ports are ignored.
  package func makeBundle(for role: Role, named name: String, at bundle: String, addresses: [TCPAddress] = [])
    throws(TCPError)
  {
    var names: [String] = []
    for address in addresses {
      // The address is parsed again, because `TCPAddress(host:port:)` does not validate the host.
      let host = try TCPAddress(address.description).host
      names.append((host.contains(":") || host.allSatisfy { $0.isNumber || $0 == "." } ? "IP:" : "DNS:") + host)
    }
    try write("\(role.rawValue) \(String(name.unicodeScalars.prefix(59)))", names, to: bundle)
  }

  /// Writes a bundle for `Cluster.join`, which can read pages and run SQL but cannot manage the cluster.
  ///
  /// Its holder gets no secrets, and cannot accept connections or become the writer. Both etcd and processes that still
  /// run Borealis 0.2.0 refuse the bundle. The file is durable on return, and only its owner can read it.
  ///
  /// - Parameters:
  ///   - name: The name that `borealis status` shows, of which the first 52 characters are kept.
  ///   - bundle: The path of the file, for `TCPOptions.Security.mutualTLS`.
  package func makeApplicationBundle(named name: String, at bundle: String) throws(TCPError) {
    try write(
      CertificateName.applicationPrefix + String(name.unicodeScalars.prefix(52)), [], to: bundle, isApplication: true)
  }

  /// Returns a signed revocation list as PEM, which names the certificates with these hexadecimal serial numbers.
  package func revocationList(of serials: [String]) throws(TCPError) -> String {
    guard let text = borealis_tls_revocations(Files.text(of: path) ?? "", serials.map { $0 + " " }.joined()) else {
      throw TCPError(
        .certificates, path, "the revocation list cannot be signed (\(String(cString: borealis_tls_reason(nil))))")
    }
    defer { free(text) }
    return String(cString: text)
  }

  private func write(_ name: String, _ names: [String], to bundle: String, isApplication: Bool = false)
    throws(TCPError)
  {
    guard bundle != path else {
      throw TCPError(.certificates, path, "this file is the certificate authority; write the bundle to another path")
    }
    guard let authority = Files.text(of: path) else {
      throw TCPError(.certificates, path, "the certificate authority cannot be read")
    }
    let text = try issue(
      name, by: authority, names, usage: isApplication ? "critical," + BOREALIS_TLS_APPLICATION_USAGE : nil)
    // Loading the authority's file throws if its certificate has expired or is not valid yet.
    _ = try TLSContext(bundle: path)
    do { try Files.write(text, to: bundle, mode: 0o600) } catch { throw TCPError(.certificates, bundle, error.detail) }
  }

  private func issue(_ name: String, by authority: String?, _ names: [String] = [], usage: String? = nil)
    throws(TCPError) -> String
  {
    guard let text = Crypto.issueCertificate(name, by: authority, names: names, usage: usage) else {
      throw TCPError(
        .certificates, path,
        "the file is not a valid certificate authority (\(String(cString: borealis_tls_reason(nil))))")
    }
    return text
  }
}
