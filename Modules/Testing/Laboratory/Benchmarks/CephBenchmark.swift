#if RADOS
  import Borealis
  import BorealisRADOS
  import BorealisSystem
  import Foundation

  /// Measures a volume in Ceph, with six copies on local files as the baseline.
  struct CephBenchmark: Sendable {
    private let options: RADOSOptions
    private let policy: any ReplicationPolicy

    /// Configures the volume, which gets a random name unless the address contains one.
    init(_ address: String, zonePools: String?) throws {
      var options = try RADOSOptions(address: address)
      if !address.contains("/") { options.name = "bench-" + UUID().uuidString.prefix(8).lowercased() }
      options.zonePools = zonePools?.split(separator: ",").map(String.init) ?? []
      RADOSExit.skipDestructors()
      self.options = options
      policy = zonePools == nil ? SingleCopyPolicy() : MajorityPolicy()
    }

    var all: [Benchmark] {
      [
        Benchmark(names: ["commit-1", "commit-32"]) { try compare(in: $0, $1, Self.commit) },
        Benchmark(names: ["load-256m", "open", "read-cold", "read-again"]) { try compare(in: $0, $1, Self.load) },
      ]
    }

    /// Starts the nodes and creates or opens the volume; the caller must close the volume and stop the nodes.
    private typealias Opening = (_ isNew: Bool) throws -> (StorageFleet, Volume)

    /// Measures in Ceph, then on files.
    private func compare(
      in directory: String, _ effort: Effort, _ measure: (Opening, Effort) throws -> [Measurement]
    ) throws -> [Measurement] {
      func opening(_ policy: any ReplicationPolicy, _ start: @escaping () throws -> StorageFleet) -> Opening {
        { isNew in
          let fleet = try start()
          var shape = VolumeOptions()
          (shape.policy, shape.cacheBytes) = (policy, .mebibytes(4))
          do {
            return (
              fleet, try isNew ? Volume.create(on: fleet, options: shape) : Volume.open(on: fleet, options: shape)
            )
          } catch {
            fleet.stop()
            throw error
          }
        }
      }
      let place = try RADOSVolume(options)
      try place.check(policy)
      // Lock the location before checking that it is empty, so that the cleanup cannot remove another process's volume.
      try place.hold()
      defer { place.release() }
      guard try place.metadata() == nil else {
        throw BenchError(
          "\(options.address) already contains a volume, which the benchmark would remove; choose another name")
      }
      let ours = Result {
        let start = { try place.fleet(policy: policy, spares: 0, configuration: StorageNodeConfiguration()) {} }
        return try measure(opening(policy, start), effort)
      }
      let removal = Result { try place.remove() }
      let figures = try ours.get()
      try removal.get()
      defer { try? FileManager.default.removeItem(atPath: directory + "/peer") }
      let peers = try measure(opening(AuroraPolicy()) { try StorageFleet.files(at: directory + "/peer") }, effort)
      return zip(figures, peers).map { figure, peer in
        var both = figure
        (both.peer, both.ratio) = (peer.value, figure.value / peer.value)
        both.note = "\(figure.note ?? ""); peer: six copies on files"
        return both
      }
    }

    private static func commit(_ open: Opening, _ effort: Effort) throws -> [Measurement] {
      let (fleet, volume) = try open(true)
      defer { fleet.stop() }
      defer { volume.close() }
      _ = try CommitBenchmark.clients(4, commits: effort(200), of: volume, seed: 7)
      let one = Latencies(try CommitBenchmark.clients(1, commits: effort(4000), of: volume, seed: 1)[0])
      let start = ContinuousClock.now
      let many = try CommitBenchmark.clients(32, commits: effort(1000), of: volume, seed: 100).flatMap { $0 }
      let (rate, each) = (Double(many.count) / (ContinuousClock.now - start).seconds, Latencies(many))
      return [
        Measurement(
          name: "commit-1", value: one.microseconds(0.5), unit: "us", note: note("p99 %.0f us", one.microseconds(0.99))),
        Measurement(
          name: "commit-32", value: rate, unit: "1/s",
          note: note("p50 %.0f us, p99 %.0f us", each.microseconds(0.5), each.microseconds(0.99))),
      ]
    }

    private static func load(_ open: Opening, _ effort: Effort) throws -> [Measurement] {
      let pages = UInt64(effort(32_768, least: 1024))
      let rate = try fill(open, pages: pages)
      let start = ContinuousClock.now
      let (fleet, volume) = try open(false)
      defer { fleet.stop() }
      defer { volume.close() }
      let seconds = (ContinuousClock.now - start).seconds
      // Both passes read the same random pages, because `sample` uses a fixed seed. The first pass follows the restart
      // of the storage nodes, so their caches are cold. Except in a trial, the pages do not all fit in the writer's
      // cache of 4 MiB, so the second pass also reads from the nodes.
      let reads = try (0..<2).map { _ in
        try ReadBenchmark.sample(volume, count: effort(1000)) { PageID(object: ObjectID(1), index: $0.below(pages)) }
      }
      return [
        Measurement(name: "load-256m", value: rate, unit: "MiB/s", note: "whole pages, durable every 2 MiB"),
        Measurement(name: "open", value: seconds, unit: "s", note: "after that load: nodes started, volume recovered"),
      ]
        + zip(["read-cold", "read-again"], reads).map { name, sample in
          Measurement(
            name: name, value: sample.microseconds(0.5), unit: "us",
            note: note("p99 %.0f us", sample.microseconds(0.99)))
        }
    }

    /// Creates a volume of pages with random contents, and returns the durable write rate in MiB/s.
    private static func fill(_ open: Opening, pages: UInt64) throws -> Double {
      let (fleet, volume) = try open(true)
      defer { fleet.stop() }
      defer { volume.close() }
      var generator = DeterministicGenerator(seed: 3)
      var image = [UInt8](repeating: 0, count: volume.metadata.pageSize)
      let start = ContinuousClock.now
      for index in 0..<pages {
        for k in stride(from: 0, to: image.count, by: 8) { image.storeInteger(generator.next(), at: k) }
        let last = try volume.write { $0.write(PageID(object: ObjectID(1), index: index), at: 0, image) }
        if index % 256 == 255 || index == pages - 1 { try volume.waitUntilDurable(last) }
      }
      return Double(pages) * Double(image.count) / 1_048_576 / (ContinuousClock.now - start).seconds
    }
  }
#endif
