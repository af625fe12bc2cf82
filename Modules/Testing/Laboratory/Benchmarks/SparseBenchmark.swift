import Borealis
import BorealisService
import BorealisSystem

/// Times a snapshot and a clone of a sparse 1 TiB volume, which has one page in each extent.
enum SparseBenchmark {
  /// The ID of the object with the benchmark's pages, which is too high for the file system to assign to a file.
  private static let object = ObjectID(1 << 50)

  /// A wrapper of the SQLite engine that exposes the writer's volume.
  private struct RevealingEngine: ComputeEngine {
    let sqlite = SQLiteEngine()
    let volume = Guarded<Volume?>(nil)
    var name: String { sqlite.name }

    func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
      if case .writer(let opened) = start.storage { volume.withLock { $0 = opened } }
      return try await sqlite.start(start)
    }
    func opened() throws -> Volume {
      guard let opened = volume.withLock({ $0 }) else { throw BenchError("the cluster has no writer") }
      return opened
    }
  }

  static func run(gibibytes: Int, in directory: String) async throws -> [Measurement] {
    let (engine, cloneEngine) = (RevealingEngine(), RevealingEngine())
    // The volume has a single copy to limit disk usage, because even a nearly empty page takes its full size on a node.
    let cluster = try await Cluster.start(
      ClusterConfiguration("sparse") {
        Storage(.files(at: directory + "/sparse"), replication: .single)
        Engine(engine)
      })
    try await cluster.writer.execute("CREATE TABLE t (v); INSERT INTO t VALUES (1)")
    try await cluster.archive()
    let last = try await onThread(throwing: { () throws in try fill(try engine.opened(), gibibytes: gibibytes) })
    try await cluster.archive()
    if gibibytes >= 100 { await onThread { Settling.wait() } }
    let begin = ContinuousClock.now
    try await cluster.snapshot("sparse")
    let between = ContinuousClock.now
    let clone = try await cluster.clone(
      ClusterConfiguration("clone") {
        Storage(.files(at: directory + "/sparse-clone"))
        Engine(cloneEngine)
      })
    let rows = try await clone.writer.rows("SELECT v FROM t")
    let page = try await cloneEngine.opened().read(last)
    let end = ContinuousClock.now
    await clone.stop()
    await cluster.stop()
    guard rows.count == 1, page.bytes.first == 1 else { throw BenchError("the clone is missing data of its source") }
    return [("sparse-snapshot", between - begin), ("sparse-clone-answer", end - between)].map { name, took in
      Measurement(
        name: name, value: took.seconds, unit: "s", target: "under 1", note: "\(gibibytes) GiB, a page in each extent")
    }
  }

  /// Writes to the first page of each extent, and returns the last page written.
  private static func fill(_ volume: Volume, gibibytes: Int) throws -> PageID {
    let step = VolumeOptions().extentPages
    let pages = stride(from: 0, to: (gibibytes << 30) / volume.pageSize, by: step).map {
      PageID(object: object, index: UInt64($0))
    }
    for first in stride(from: 0, to: pages.count, by: 128) {
      var transaction = MiniTransaction(pageSize: volume.pageSize)
      for page in pages[first...].prefix(128) { transaction.write(page, at: 0, [UInt8](repeating: 1, count: 100)) }
      try volume.waitUntilDurable(try volume.commit(transaction))
    }
    return pages[pages.count - 1]
  }
}
