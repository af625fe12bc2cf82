import Borealis
import BorealisSystem
import BorealisTestSupport
import CBorealisCrypto
import CBorealisTCP
import Foundation
import Testing

@testable import BorealisTCP

private final class Sink: MessageReceiver {
  func receive(_ bytes: [UInt8]) {}
}

/// `Tests/EndToEnd/Machines/access.py` covers what needs a second user or etcd.
@Suite struct AdmissionTests {
  private func application(_ network: TestNetwork, dialling address: TCPAddress?) throws -> TCPTransport {
    let bundle = "\(network.directory)/\(UUID()).pem"
    try ClusterAuthority(at: network.directory + "/authority.pem").makeApplicationBundle(named: "shop", at: bundle)
    return try network.host(dialling: address) { $0.security = .mutualTLS(bundle: bundle) }
  }
  private func waitForRefusal(of transport: TCPTransport, by other: TCPTransport, _ reason: String) throws {
    let address = try #require(other.address)
    try blockUntil("it is refused: \(reason)") { transport.trouble(with: address)?.detail.contains(reason) == true }
  }

  @Test("A socket has a user only while a process holds it") func userOfASocket() throws {
    let listener = try TCPAddress(host: "127.0.0.1", port: 0).open(listening: true, .loopback)
    defer { close(listener) }
    let client = try TCPAddress(host: "127.0.0.1", port: borealis_tcp_port(listener)).open(listening: false, .loopback)
    #expect(borealis_tcp_peer_user(client) == -Int64(EAGAIN))
    var server: Int32 = -1
    try blockUntil("the connection is accepted") {
      server = borealis_tcp_accept(listener)
      return server >= 0
    }
    defer { close(server) }
    #expect([client, server].allSatisfy { borealis_tcp_peer_user($0) == Int64(geteuid()) })
    // The kernel reports root for the remains of a closed socket, whose data can still be read.
    close(client)
    try blockUntil("the closed socket has no user") { borealis_tcp_peer_user(server) < 0 }
    #expect(try LoopbackAdmission.check(server, isListener: true, timeoutMilliseconds: 1000) != nil)
  }

  @Test func applicationsAreRefusedByDefault() throws {
    try TestNetwork.with(encrypted: true) { network in
      let far = try TCPTransport(network.options())
      try waitForRefusal(of: application(network, dialling: far.address), by: far, "does not accept an application")
    }
  }

  @Test func anApplicationOfAnotherAuthorityIsRefused() throws {
    try TestNetwork.with(encrypted: true) { network in
      let (far, bundle) = (try TCPTransport(network.options()), network.directory + "/foreign.pem")
      far.acceptApplications { _, _ in false }
      try ClusterAuthority(at: network.directory + "/other.pem").makeApplicationBundle(named: "shop", at: bundle)
      // The application trusts the server, so only the server can end the handshake.
      let mark = "-----BEGIN CERTIFICATE-----"
      let authority = try #require(
        Files.text(of: network.directory + "/authority.pem")?.components(separatedBy: mark).last)
      try Files.write(#require(Files.text(of: bundle)) + mark + authority, to: bundle, mode: 0o600)
      let near = try network.host(dialling: far.address) { $0.security = .mutualTLS(bundle: bundle) }
      try waitForRefusal(of: near, by: far, "unknown ca")
    }
  }

  @Test("An application cannot take the number of a writer or of another process, even of one that has left")
  func reservedPeers() throws {
    try TestNetwork.with(encrypted: true) { network in
      let (far, taken, free) = (try TCPTransport(network.options()), PeerID(rawValue: 3 << 62), PeerID(rawValue: .max))
      far.acceptApplications { _, _ in false }
      let host = try network.host(dialling: far.address)
      host.register(taken, Sink())
      try blockUntil("the host is connected") { far.peers() == [taken] }
      host.stop()
      for peer in [taken, .instance(7)] {
        let near = try application(network, dialling: far.address)
        near.register(peer, Sink())
        try waitForRefusal(of: near, by: far, "cannot act as a writer or as another process")
        near.stop()
      }

      let near = try application(network, dialling: far.address)
      near.register(free, Sink())
      try blockUntil("the application is connected") { far.remoteProcesses[free]?.application?.name == "shop" }
      #expect(
        !far.send([1], to: free, isBulk: false) && far.send([1], to: free, isBulk: false, mayReachApplications: true))
      let owner = try network.host(dialling: far.address)
      owner.register(free, Sink())
      try blockUntil("a host takes the number away") { far.remoteProcesses[free].map { $0.application == nil } == true }
      owner.stop()
      near.stop()
    }
  }

  @Test("An expired certificate or authority is refused at the start", arguments: [(-1, 10), (10, -1)])
  func dates(certificateDays: Int, authorityDays: Int) throws {
    try withTemporaryDirectory { directory in
      func issue(_ name: String, by authority: String?, days: Int) throws -> String {
        let text = try #require(borealis_x509_issue(authority, name, nil, nil, 1, days))
        defer { free(text) }
        try Files.write(String(cString: text), to: "\(directory)/\(name)", mode: 0o600)
        return String(cString: text)
      }
      _ = try issue("host a", by: issue("authority", by: nil, days: authorityDays), days: certificateDays)
      let options = TCPOptions(cluster: "orders", security: .mutualTLS(bundle: directory + "/host a"))
      #expect(#expect(throws: TCPError.self) { try TCPTransport(options) }?.detail.contains("expired on") == true)
      let authority = try ClusterAuthority(at: directory + "/authority")
      let isIssued = (try? authority.makeBundle(for: .host, named: "b", at: directory + "/b")) != nil
      #expect(isIssued == (authorityDays > 0))
    }
  }
}
