import BorealisTestSupport
import Borealis
import BorealisConformance
import BorealisSystem
import Foundation
import Synchronization
import Testing

@testable import BorealisTCP

/// The settings of processes of one cluster, with bundles in a directory where they encrypt.
struct TestNetwork {
  let directory: String
  let isEncrypted: Bool

  func options(_ role: ClusterAuthority.Role = .node, authority: String = "authority") throws -> TCPOptions {
    var options = TCPOptions(cluster: "orders")
    if role == .node { options.listening = TCPAddress(host: "127.0.0.1", port: 0) }
    guard isEncrypted else { return options }
    let bundle = "\(directory)/\(UUID().uuidString).pem"
    try ClusterAuthority(at: "\(directory)/\(authority).pem").makeBundle(for: role, named: "test", at: bundle)
    options.security = .mutualTLS(bundle: bundle)
    return options
  }
  /// A host that dials an address for node 0.
  func host(dialling address: TCPAddress?, _ change: (inout TCPOptions) throws -> Void = { _ in }) throws
    -> TCPTransport
  {
    var options = try options(.host)
    options.routes[.node(NodeID(0))] = address
    try change(&options)
    return try TCPTransport(options)
  }
  static func with(encrypted: Bool, _ body: (TestNetwork) throws -> Void) throws {
    try withTemporaryDirectory { try body(TestNetwork(directory: $0, isEncrypted: encrypted)) }
  }
}

private final class Tally: MessageReceiver {
  private let number = Atomic(0)
  var count: Int { number.load(ordering: .relaxed) }
  func receive(_ bytes: [UInt8]) { number.add(1, ordering: .relaxed) }
}

/// Responds to each message with its own bytes.
private final class Reflector: MessageReceiver {
  private let transport: TCPTransport
  private let sender: PeerID

  init(_ transport: TCPTransport, to sender: PeerID) { (self.transport, self.sender) = (transport, sender) }
  func receive(_ bytes: [UInt8]) { transport.send(bytes, to: sender) }
}

@Suite(.serialized) struct TCPTests {
  private let node = PeerID.node(NodeID(0))
  private func arrives(_ bytes: [UInt8] = [1], from sender: TCPTransport, at tally: Tally) throws {
    let before = tally.count
    try blockUntil("a message arrives") {
      sender.send(bytes, to: node)
      return tally.count > before
    }
  }

  @Test(arguments: TransportConformance.checks, [false, true])
  func conforms(check: TransportConformance.Check, isEncrypted: Bool) throws {
    try TestNetwork.with(encrypted: isEncrypted) { network in
      let far = try TCPTransport(network.options())
      try check.run(try network.host(dialling: far.address), far)
    }
  }

  @Test(arguments: [2, 16, 50]) func everyPageRequestOfABurstIsAnswered(count: Int) throws {
    try TestNetwork.with(encrypted: true) { network in
      let (far, tally, instance) = (try TCPTransport(network.options()), Tally(), PeerID.instance(1))
      far.register(node, Reflector(far, to: instance))
      defer { far.unregister(node) }
      let near: TCPTransport = try network.host(dialling: far.address)
      near.register(instance, tally)
      try blockUntil("both ends know each other") { near.peers() == [node] && far.peers() == [instance] }
      let start: [UInt8] = Array("BRL1".utf8) + [1, EnvelopeKind.readPage.rawValue]
      near.send((0..<count).map { Outgoing(to: node, bytes: start + [UInt8($0)]) })
      try blockUntil("all responses have arrived") { tally.count == count }
    }
  }

  @Test(arguments: [false, true]) func onlyTLSHidesTheBytes(isEncrypted: Bool) throws {
    try TestNetwork.with(encrypted: isEncrypted) { network in
      let (far, tally, secret) = (try TCPTransport(network.options()), Tally(), Array("a secret of the shop".utf8))
      far.register(node, tally)
      let proxy = try LinkProxy(to: try #require(far.address))
      try arrives(secret, from: try network.host(dialling: proxy.address), at: tally)
      #expect(proxy.overheard.contains(secret) == !isEncrypted)
    }
  }

  @Test(
    "Who does not belong is refused with the reason",
    arguments: ["TLS failed", "cluster 'orders'", "format levels 1 to \(FormatLevel.supported)", "TLS"])
  func refusals(reason: String) throws {
    try TestNetwork.with(encrypted: true) { network in
      let (far, tally) = (try TCPTransport(network.options()), Tally())
      far.register(node, tally)
      let address = try #require(far.address)
      let near = try network.host(dialling: address) { options in
        if reason == "TLS failed" { options.security = try network.options(.host, authority: "other").security }
        if reason.hasPrefix("cluster") { options.cluster = "shop" }
        if reason.hasPrefix("format levels") { options.versions = 100...101 }
        if reason == "TLS" { options.security = .loopback }
      }
      try blockUntil("it is refused") {
        near.send([1], to: node)
        return near.trouble(with: address).map { reason == "TLS" || $0.code == .refused && $0.detail.contains(reason) }
          ?? false
      }
      #expect(tally.count == 0)
      try arrives(from: try network.host(dialling: address) { $0.versions = 1...2 }, at: tally)
    }
  }

  @Test("A message kind without a format level is not sent, and is counted if a peer sends it anyway")
  func unknownMessageKinds() throws {
    try TestNetwork.with(encrypted: false) { network in
      let (far, tally, sender) = (try TCPTransport(network.options()), Tally(), PeerID.instance(1))
      far.register(node, tally)
      let address = try #require(far.address)
      let near = try network.host(dialling: address)
      let header = MessageHeader(volume: VolumeID(1), sender: sender, volumeEpoch: .zero)
      var unknown = Message.begin(kind: 200, header, capacity: 0)
      Message.seal(&unknown)
      try arrives(Message.prepare.encoded(header), from: near, at: tally)
      #expect(near.remoteProcesses[node] == RemoteProcess(release: ProcessStatus.currentRelease))
      #expect(!near.send(unknown, to: node, isBulk: false))

      // This peer greets as release 0.2.0 does.
      let socket = try address.open(listening: false, .loopback)
      defer { close(socket) }
      let frames = [
        Hello(versions: 1...1, lane: .express, cluster: "orders").frame, Frame(kind: .register, peer: sender),
        Frame(kind: .message, peer: node, body: Message.prepare.encoded(header)),
        Frame(kind: .message, peer: node, body: unknown),
      ]
      let bytes: [UInt8] = frames.reduce(into: []) { $1.encode(into: &$0) }
      try #require(write(socket, bytes, bytes.count) == bytes.count)
      try blockUntil("the message is counted") {
        far.remoteProcesses[sender] == RemoteProcess(release: "0.2.0", unknownMessages: 1)
      }
    }
  }

  @Test("Raising the format level disconnects and refuses the processes that do not support it")
  func raisedFormatLevel() throws {
    try TestNetwork.with(encrypted: false) { network in
      var options = try network.options()
      options.versions = 1...2
      let (far, tally) = (try TCPTransport(options), Tally())
      far.register(node, tally)
      let address = try #require(far.address)
      let old = try network.host(dialling: address) { $0.versions = 1...1 }
      try arrives(from: old, at: tally)
      far.raiseFormatLevel(to: 2)
      try blockUntil("the older process is refused") {
        old.trouble(with: address)?.detail.contains("format levels 2 to 2") == true && old.peers().isEmpty
      }
      try arrives(from: try network.host(dialling: address) { $0.versions = 1...2 }, at: tally)
    }
  }

  @Test func aHostCannotPassForANode() throws {
    try TestNetwork.with(encrypted: true) { network in
      let (far, tally) = (try TCPTransport(network.options()), Tally())
      let (near, address) = (try network.host(dialling: far.address), try #require(far.address))
      near.register(.node(NodeID(5)), tally)
      try blockUntil("it is refused") {
        far.send([1], to: .node(NodeID(5)))
        return near.trouble(with: address)?.detail.contains("not that of a storage node") == true
      }
      #expect(tally.count == 0)
    }
  }

  @Test func wrongSettingsAreTold() throws {
    try TestNetwork.with(encrypted: false) { network in
      let first = try TCPTransport(network.options())
      var options = try network.options()
      options.listening = first.address
      #expect(#expect(throws: TCPError.self) { try TCPTransport(options) }?.code == .cannotListen)
      // No socket is made for it.
      options.listening = TCPAddress(host: "0.0.0.0", port: 0)
      #expect(#expect(throws: TCPError.self) { try TCPTransport(options) }?.code == .refused)
      let junk = network.directory + "/junk"
      try "no key".write(toFile: junk, atomically: true, encoding: .utf8)
      for path in [junk, junk + "-missing"] {
        let options = TCPOptions(cluster: "orders", security: .mutualTLS(bundle: path))
        #expect(#expect(throws: TCPError.self) { try TCPTransport(options) }?.code == .certificates)
      }
      #expect(throws: TCPError.self) {
        try ClusterAuthority(at: junk).makeBundle(for: .node, named: "a", at: junk + "2")
      }
    }
  }

  @Test func addressesAreReadAsPeopleWriteThem() throws {
    for (written, host, port): (String, String, UInt16) in [
      ("db1:7401", "db1", 7401), (" DB1.example ", "db1.example", 7400), ("10.0.0.1:0", "10.0.0.1", 0),
      ("[::1]:65535", "::1", 65535), ("[fe80::1%eth0]", "fe80::1%eth0", 7400),
    ] {
      let address = try TCPAddress(written)
      #expect(try address == TCPAddress(host: host, port: port) && TCPAddress(address.description) == address)
    }
    for written in [
      "", " ", ":7400", "db1:", "db1:65536", "db1:-1", "db1:x", "::1", "[::1", "[]", "[::1]7400", "db 1", "a,b", "dü",
      "http://db1:7400", String(repeating: "a", count: 254),
    ] { #expect(#expect(throws: TCPError.self, "\(written)") { try TCPAddress(written) }?.code == .invalidAddress) }
  }

  @Test func anAddressIsDialledLater() throws {
    try TestNetwork.with(encrypted: false) { network in
      let (far, near, tally) = (try TCPTransport(network.options()), try network.host(dialling: nil), Tally())
      far.register(node, tally)
      let address = try #require(far.address)
      #expect(!near.isListening(node) && !near.send([1], to: node, isBulk: false))
      far.dial(address)
      for _ in 0..<3 { near.dial(address) }
      try arrives(from: near, at: tally)
      #expect(near.peers(at: address) == [node] && far.peers().isEmpty && near.trouble(with: address) == nil)
    }
  }

  @Test("A process without a cluster talks to those of any, until it adopts one")
  func adoption() throws {
    try TestNetwork.with(encrypted: false) { network in
      var options = try network.options()
      options.cluster = ""
      let (far, tally) = (try TCPTransport(options), Tally())
      far.register(node, tally)
      let address = try #require(far.address)
      let hosts = try ["orders", "", "shop"].map { name in try network.host(dialling: address) { $0.cluster = name } }
      for host in hosts { try blockUntil("it is connected") { host.peers() == [node] } }
      far.adopt(cluster: "orders")
      try blockUntil("the other cluster is sent away") {
        hosts[2].trouble(with: address)?.detail.contains("cluster 'orders'") == true && hosts[2].peers().isEmpty
      }
      for host in hosts[..<2] { try arrives(from: host, at: tally) }
    }
  }

  @Test("A peer that has ended is known not to listen, and is found again")
  func restart() throws {
    try TestNetwork.with(encrypted: true) { network in
      var options = try network.options()
      let (first, tally) = (try TCPTransport(options), Tally())
      let near = try network.host(dialling: first.address)
      try blockUntil("its process has no such peer") { !near.isListening(node) }
      first.register(node, tally)
      try arrives(from: near, at: tally)
      first.stop()
      try blockUntil("nobody listens") { !near.isListening(node) }
      options.listening = first.address
      let second = try TCPTransport(options)
      second.register(node, tally)
      try arrives(from: near, at: tally)
      second.stop()
    }
  }

  @Test("A black hole holds no sender up and fills no memory; the connection is given up, and made anew")
  func blackHole() throws {
    try TestNetwork.with(encrypted: true) { network in
      let (far, tally) = (try TCPTransport(network.options()), Tally())
      far.register(node, tally)
      let proxy = try LinkProxy(to: try #require(far.address))
      let near = try network.host(dialling: proxy.address) { ($0.outboxBytes, $0.pingMilliseconds) = (1 << 20, 400) }
      try arrives(from: near, at: tally)
      proxy.play(.blackHole)
      let (before, message) = (near.statistics.dropped, [UInt8](repeating: 1, count: 1 << 20))
      for _ in 0..<200 { near.send(message, to: node) }
      #expect(near.statistics.dropped - before > 100)
      try blockUntil("it is given up") { near.trouble(with: proxy.address)?.detail.contains("no heartbeat") == true }
      #expect(near.isListening(node))
      proxy.play(.none)
      try arrives(from: near, at: tally)
    }
  }

  @Test("Strangers who say nothing, or too much, keep nobody out")
  func strangers() throws {
    try TestNetwork.with(encrypted: true) { network in
      let (far, tally) = (try TCPTransport(network.options()), Tally())
      far.register(node, tally)
      let address = try #require(far.address)
      let sockets = try (0..<100).map { _ in try address.open(listening: false, .loopback) }
      defer { for socket in sockets { close(socket) } }
      _ = send(sockets[99], [UInt8](repeating: 0x16, count: 50_000), 50_000, Int32(MSG_NOSIGNAL))
      try arrives(from: try network.host(dialling: address), at: tally)
      var rest = [UInt8](repeating: 0, count: 100)
      for socket in sockets {
        try blockUntil("a stranger is sent away") { recv(socket, &rest, rest.count, 0) == 0 || errno == ECONNRESET }
      }
    }
  }
}
