import Borealis
import BorealisSystem
import BorealisTCP
import Testing

/// Six storage nodes on three transports, each behind a proxy, and writers and readers on others.
private final class Machines {
  let topology = StorageFleet.topology(for: AuroraPolicy())
  let configuration = StorageNodeConfiguration()
  let store = InMemoryMetadataStore()
  private(set) var proxies: [LinkProxy] = []
  private var transports: [TCPTransport] = []
  private var nodes: [StorageNodeHost] = []
  private var routes: [PeerID: TCPAddress] = [:]
  private let network: TestNetwork

  init(_ network: TestNetwork) throws {
    self.network = network
    for zone in 0..<3 as Range<UInt8> {
      // Each dials those before it, and is dialled by those after it.
      var options = try network.options()
      options.routes = routes
      let transport = try TCPTransport(options)
      transports.append(transport)
      proxies.append(try LinkProxy(to: try #require(transport.address)))
      for place in topology where place.zone == ZoneID(zone) {
        routes[.node(place.node)] = proxies.last?.address
        nodes.append(
          try StorageNodeHost(
            id: place.node, volume: VolumeID(1), backend: InMemoryStorageBackend(), transport: transport,
            configuration: configuration))
      }
    }
  }
  deinit { for node in nodes { node.stop() } }

  /// The way to the nodes of one more process.
  func access() throws -> VolumeAccess {
    var options = try network.options(.host)
    options.routes = routes
    let limits = VolumeAccess.NodeLimits(
      pageSize: configuration.pageSize, logBytes: configuration.logLimit, stagedBytes: configuration.stagedLimit)
    return VolumeAccess(
      volume: VolumeID(1), topology: topology, transport: try TCPTransport(options), metadataStore: store,
      limits: limits)
  }
}

@Suite(.serialized) struct VolumeOverTCPTests {
  private func page(_ index: Int) -> PageID { PageID(object: ObjectID(1), index: UInt64(index)) }
  private func write(_ pages: Range<Int>, to volume: Volume) throws {
    for index in pages {
      let lsn = try volume.write {
        $0.write(page(index), at: 0, [UInt8](repeating: UInt8(index % 251 + 1), count: 5000))
      }
      if index % 8 == 7 { try volume.waitUntilDurable(lsn) }
    }
  }

  @Test(
    "Nothing acknowledged is lost with damaged connections and a lost zone, and the old writer is fenced",
    arguments: [false, true])
  func faults(isEncrypted: Bool) throws {
    try TestNetwork.with(encrypted: isEncrypted) { network in
      let machines = try Machines(network)
      let first = try Volume.create(
        on: try machines.access(), options: VolumeOptions(policy: .aurora), timeoutMilliseconds: 120_000)
      defer { first.close() }
      try write(0..<200, to: first)
      for proxy in machines.proxies { proxy.play(.damage(oneIn: 40)) }
      try write(200..<600, to: first)
      #expect(machines.proxies.contains { $0.damaged > 0 })
      for (zone, proxy) in machines.proxies.enumerated() { proxy.play(zone == 2 ? .blackHole : .none) }
      try write(600..<800, to: first)

      let second = try Volume.open(on: try machines.access(), timeoutMilliseconds: 120_000)
      defer { second.close() }
      #expect(#expect(throws: VolumeError.self) { try write(800..<808, to: first) }?.code == .fenced)
      var bytes = [UInt8](repeating: 0, count: second.pageSize)
      for index in 0..<808 {
        try bytes.withUnsafeMutableBytes { _ = try second.read(page(index), into: $0) }
        #expect(bytes[4999] == (index < 800 ? UInt8(index % 251 + 1) : 0))
      }
      withExtendedLifetime(machines) {}
    }
  }
}
