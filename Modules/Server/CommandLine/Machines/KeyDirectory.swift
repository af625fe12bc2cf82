import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisLifecycle
import BorealisMachines
import BorealisParsing
import BorealisService
import BorealisSystem
import Foundation

/// A step of replacing a certificate authority while the cluster runs.
enum RotationStep: String, CaseIterable, ExpressibleByArgument {
  /// A new authority is created, and is trusted in addition to the old one.
  case start
  /// The new authority signs the certificates.
  case `switch`
  /// The old authority is no longer trusted.
  case finish
}

/// The directory of `borealis certs`, with the certificate authority, the bundles, and a record of what was issued.
///
/// Each bundle belongs to a holder, which is a machine, a host or an application. The record is saved before the files
/// that depend on it, so an interrupted command can be completed by running it again.
struct KeyDirectory {
  enum Role: String, Codable { case machine, host, application }
  struct Issued: Codable {
    var name: String
    var role: Role
    var serial: String
    var expiry: Int64
    var isRevoked = false
  }
  /// The file `certificates.json`.
  struct Record: Codable {
    var format = 1
    /// The description of the cluster, from which `publish` makes each machine's invitation by adding the machine's
    /// name.
    var cluster: Invitation?
    /// Every certificate, including those that a renewal has replaced and that are still valid.
    var issued: [Issued] = []
    /// The holders whose files are kept up to date.
    var holders: [String: Role] = [:]
  }
  let path: String
  var record = Record()
  /// Whether the machines' files have wrong zones, which `record` has corrected, so that they must be published again.
  private(set) var hasWrongZones: Bool = false

  private var recordFile: String { path + "/certificates.json" }
  private var current: String { path + "/authority.pem" }
  private var next: String { path + "/authority.next.pem" }
  private var previous: String { path + "/authority.previous.pem" }
  func file(of name: String) -> String { "\(path)/\(name).pem" }

  /// Reads the record, and adds the directory's bundles that a trusted authority has signed but the record lacks.
  ///
  /// Bundles that release 0.2.0 created are an example.
  init(_ path: String) throws {
    self.path = path
    if Files.exists(recordFile) {
      guard
        let found = try? JSONDecoder().decode(Record.self, from: Data(Files.bytes(of: recordFile, bytesMax: 1 << 26))),
        found.format == 1
      else {
        throw ControlError(
          "\(recordFile) is damaged or from a later release; restore it, because it lists the revoked certificates")
      }
      record = found
    }
    let issuers = authorities.map(\.certificate.name)
    for name in Files.names(in: path).filter({ $0.hasSuffix(".pem") }).map({ String($0.dropLast(4)) }) {
      guard name != "authority", IdentifierRules.problem(of: name) == nil, let certificate = certificate(of: name),
        issuers.contains(certificate.issuer), !record.issued.contains(where: { $0.serial == certificate.serial })
      else { continue }
      let invitation = try? Invitation.read(file(of: name)).invitation
      record.cluster = record.cluster ?? invitation
      note(
        certificate, name,
        invitation != nil ? .machine : certificate.name.hasPrefix("application ") ? .application : .host)
    }
    guard record.cluster?.isService == true else { return }
    let issued: [String] = record.issued.filter { $0.role == .machine }.map(\.name)
    hasWrongZones = record.cluster?.invited.fixZones(issued: issued) == true
  }
  private mutating func note(_ certificate: Certificate, _ name: String, _ role: Role) {
    record.holders[name] = role
    record.issued.append(Issued(name: name, role: role, serial: certificate.serial, expiry: certificate.expiry))
  }
  func save() throws {
    try Files.write(try JSONText.checked(record, .pretty) + "\n", to: recordFile, mode: 0o600)
  }

  func certificate(of name: String) -> Certificate? { Certificate.all(in: Files.text(of: file(of: name)) ?? "").first }
  /// The trusted authorities, of which the first one signs new certificates.
  var authorities: [(path: String, role: String, certificate: Certificate)] {
    var found: [(path: String, role: String, certificate: Certificate)] = []
    for (path, role) in [(current, "authority"), (next, "next authority"), (previous, "previous authority")] {
      guard let certificate = Certificate.all(in: Files.text(of: path) ?? "").first,
        !found.contains(where: { $0.certificate == certificate })
      else { continue }
      found.append((path, role, certificate))
    }
    return found
  }

  /// Throws if the authority that signs new certificates has expired.
  func checkAuthorityIsValid() throws(ControlError) {
    guard let signer = authorities.first?.certificate, signer.hasExpired else { return }
    throw ControlError(
      "the authority in \(current) expired on \(Certificate.date(signer.expiry)), so nothing was changed; unless this "
        + "machine's clock is wrong, replace it with `borealis certs \(ShellWord.quoted(path)) --rotate-authority start`"
    )
  }
  /// Performs all steps of a rotation if the authority has expired, and returns whether it had.
  ///
  /// No process can connect with its certificates, so there is nothing to keep working between the steps.
  func replaceExpiredAuthority() throws -> Bool {
    guard authorities.first?.certificate.hasExpired == true else { return false }
    _ = try ClusterAuthority(at: next)
    unlink(previous)
    // The old authority is kept, because it only seems to have expired if this machine's clock is wrong.
    if let text = Files.text(of: current) { try Files.write(text, to: path + "/authority.expired.pem", mode: 0o600) }
    try Files.move(next, to: current)
    return true
  }

  /// Revokes every certificate that was ever issued to a holder.
  mutating func revoke(_ name: String) throws(ControlError) {
    guard record.issued.contains(where: { $0.name == name }) else {
      throw ControlError("\(path) has issued no certificate to '\(name)'; --list shows the names")
    }
    for i in record.issued.indices where record.issued[i].name == name { record.issued[i].isRevoked = true }
  }

  /// Performs a step of the rotation on the authority files; the caller must then `publish` every bundle again.
  func rotate(_ step: RotationStep) throws {
    switch step {
    case .start:
      guard !Files.exists(previous) else {
        throw ControlError("a rotation of the authority is in progress; complete it with --rotate-authority finish")
      }
      _ = try ClusterAuthority(at: next)
    case .switch:
      guard Files.exists(next) else {
        if Files.exists(previous) { return }
        throw ControlError("there is no new authority yet; begin with --rotate-authority start")
      }
      guard let text = Files.text(of: current) else { throw ControlError("\(current) cannot be read") }
      try Files.write(text, to: previous, mode: 0o600)
      try Files.move(next, to: current)
    case .finish:
      guard !Files.exists(next) else {
        throw ControlError("the new authority signs nothing yet; continue with --rotate-authority switch")
      }
      guard unlink(previous) == 0 || errno == ENOENT else {
        throw ControlError("cannot delete \(previous), so the old authority is still trusted: \(Files.reason())")
      }
      try Files.syncDirectory(of: previous)
    }
  }

  /// Writes a holder's file with the current authorities and revocation lists.
  ///
  /// The holder gets a new key and certificate if `renewing` is set, if its file lacks either, or if its certificate is
  /// revoked or was not signed by the current authority.
  mutating func publish(_ name: String, as role: Role, renewing: Bool) throws {
    var invitation = role == .machine ? record.cluster : nil
    invitation?.machine = name
    let (authority, revoked) = (try ClusterAuthority(at: current), record.issued.filter(\.isRevoked).map(\.serial))
    let (old, authorities) = (certificate(of: name), authorities)
    var text = Files.text(of: file(of: name)) ?? ""
    if renewing || old?.issuer != authorities.first?.certificate.name || revoked.contains(old?.serial ?? "")
      || PEM.blocks("PRIVATE KEY", in: text).isEmpty
    {
      let fresh = file(of: name) + ".issued"
      defer { unlink(fresh) }
      switch role {
      case .machine:
        // If etcd listens on all addresses, its built-in HTTP proxy connects to etcd at 127.0.0.1, so the certificate
        // must name that address too.
        let addresses = [invitation?.own.address, "127.0.0.1"].compactMap(\.self).map { TCPAddress(host: $0, port: 0) }
        try authority.makeBundle(for: .node, named: name, at: fresh, addresses: addresses)
      case .host: try authority.makeBundle(for: .host, named: name, at: fresh)
      case .application: try authority.makeApplicationBundle(named: name, at: fresh)
      }
      text = Files.text(of: fresh) ?? ""
      guard let new = Certificate.all(in: text).first else { throw ControlError("\(fresh) cannot be read") }
      note(new, name, role)
      try save()
    }
    let lists =
      try revoked.isEmpty ? [] : authorities.map { try ClusterAuthority(at: $0.path).revocationList(of: revoked) }
    if let known = invitation {
      // Format 3 marks a service on several machines, and format 2 a file that release 0.2.0 would misread.
      let isPlain = known.serverNames == nil && known.key == nil && known.machines.allSatisfy { $0.zone == nil }
      invitation?.format = known.isService == true ? 3 : isPlain && lists.isEmpty && authorities.count == 1 ? 1 : 2
    }
    var blocks = ["PRIVATE KEY", "CERTIFICATE"].compactMap { PEM.blocks($0, in: text).first }
    blocks += authorities.map(\.certificate.text) + lists
    try Files.write((invitation?.line ?? "") + blocks.joined(), to: file(of: name), mode: 0o600)
  }
}

extension Certificate {
  var hasExpired: Bool { expiry < Int64(SystemClock.wallClock / 1_000_000_000) }
}
