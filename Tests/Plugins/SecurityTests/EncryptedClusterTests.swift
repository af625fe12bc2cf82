import Borealis
import BorealisEncryption
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

/// A third party's backend that queues the jobs of the log lane, as the file backend does with io_uring.
private struct QueueingBackend: WrappingStorageBackend {
  let base: any StorageBackend
  var queuesLogJobs: Bool { true }
  var leadership: (any FlushLeadership)? { nil }
  func begin(_ job: StorageJob, for lane: any LogLane) -> Bool {
    _ = WorkerThread {
      // A queue may give a job back, which must then be encrypted only once.
      if job.id % 5 == 0 { lane.returned(job) } else { lane.ended(job, error: base.perform(job)) }
      lane.goOn()
    }
    return true
  }
}

/// The planted bug: a wrapper that encrypts everything but the jobs of the queue.
private struct LeakingBackend: WrappingStorageBackend {
  let base: any StorageBackend
  let disk: any StorageBackend
  let leaks: Guarded<Bool>
  var queuesLogJobs: Bool { base.queuesLogJobs }
  func begin(_ job: StorageJob, for lane: any LogLane) -> Bool {
    (leaks.withLock { $0 } ? disk : base).begin(job, for: lane)
  }
}

@Suite(.serialized) struct EncryptedClusterTests {
  private static let mark = "Plaintext-Mark-5f1c"

  private func filesWithMark(in directory: String) -> [String] {
    (FileManager.default.subpaths(atPath: directory) ?? []).filter {
      FileManager.default.contents(atPath: "\(directory)/\($0)")?.range(of: Data(Self.mark.utf8)) != nil
    }
  }
  private func fill(_ cluster: Cluster) async throws {
    try await cluster.writer.execute("CREATE TABLE t (v)")
    for _ in 0..<20 { try await cluster.writer.execute("INSERT INTO t VALUES (?)", Self.mark) }
  }
  private func storage(
    in directory: String,
    _ wrap: @escaping @Sendable (any StorageBackend) throws(StorageBackendError) -> any StorageBackend
  ) -> Storage {
    Storage(
      .custom(metadataIn: directory) { place throws(StorageBackendError) in
        try wrap(QueueingBackend(base: FileStorageBackend(directory: "\(directory)/\(place.node)")))
      }, replication: .single)
  }

  @Test func aThirdPartysBackendIsEncryptedAndAPlantedLeakIsFound() async throws {
    let (key, sound, leaking) = (try TestKey(), try TemporaryDirectory(), try TemporaryDirectory())
    let configuration = ClusterConfiguration("shop") {
      storage(in: sound.path) { $0 }
      Encryption(key: key)
    }
    var cluster = try await Cluster.start(configuration)
    try await fill(cluster)
    await cluster.stop()
    #expect(filesWithMark(in: sound.path) == [])
    cluster = try await Cluster.start(configuration)
    #expect(try await cluster.writer.rows("SELECT * FROM t").count == 20)
    await cluster.stop()

    let leaks = Guarded(false)
    cluster = try await Cluster.start(
      ClusterConfiguration("shop") {
        storage(in: leaking.path) { disk throws(StorageBackendError) in
          LeakingBackend(base: try EncryptedStorageBackend(disk, key: key), disk: disk, leaks: leaks)
        }
        Backup.off
      })
    try await fill(cluster)
    #expect(filesWithMark(in: leaking.path) == [])
    // The bug begins late, because the node cannot read back what it has written without encryption.
    leaks.withLock { $0 = true }
    for _ in 0..<2 { _ = try? await cluster.writer.execute("INSERT INTO t VALUES (?)", Self.mark) }
    #expect(filesWithMark(in: leaking.path).contains { $0.hasSuffix("/log") })
    await cluster.stop()
  }

  @Test func aRestartRotatesTheKeyAndOtherKeysAreRefused() async throws {
    let (first, second, directory) = (try TestKey(), try TestKey(), try TemporaryDirectory())
    func start(_ encryption: Encryption?) async throws(ClusterError) -> Cluster {
      try await Cluster.start(
        ClusterConfiguration("shop") {
          Storage(.files(at: directory.path), replication: .majority)
          if let encryption { encryption }
        })
    }
    var cluster = try await start(Encryption(key: first))
    try await fill(cluster)
    _ = try await cluster.snapshot("filled")
    #expect(await cluster.status().security?.key == first.name)
    await cluster.stop()
    for (encryption, reason) in [(nil, "no key was specified"), (Encryption(key: second), first.name)] {
      let error = await #expect(throws: ClusterError.self) { try await start(encryption) }
      #expect(error.map { "\($0)" }?.contains(reason) == true)
    }

    cluster = try await start(Encryption(key: second, otherKeys: [first]))
    _ = try await cluster.snapshot("rotated")
    await cluster.stop()
    first.failure.withLock { $0 = .denied }
    cluster = try await start(Encryption(key: second))
    #expect(try await cluster.writer.rows("SELECT * FROM t").count == 20)
    await cluster.stop()
    let destination = BackupDestination.directory(directory.path + "/backup")
    #expect(try await BackupHistory.find(in: destination.encrypted(with: second)).verify() == [])
    await #expect(throws: BackupError.self) { try await BackupHistory.find(in: destination).summary() }
    #expect(filesWithMark(in: directory.path) == [])
  }

  @Test func backupsOfTextShrinkToHalfOrLess() async throws {
    let words = "the quick order was shipped to a customer in town on monday and paid by card after two weeks".split(
      separator: " ")
    var generator = DeterministicGenerator(seed: 1)
    let texts = (0..<2000).map { _ in (0..<100).map { _ in words[generator.index(words.count)] }.joined(separator: " ")
    }
    let sink = InMemoryBackupSink(capacity: 1 << 30)
    let cluster = try await Cluster.start(
      ClusterConfiguration("text") { Backup(to: BackupDestination("memory", sink: sink)) })
    try await cluster.writer.execute("CREATE TABLE t (v)")
    try await cluster.writer.transaction { database in
      for text in texts { try database.execute("INSERT INTO t VALUES (?)", text) }
    }
    _ = try await cluster.snapshot("loaded")
    let stored = try await sink.listAll("").filter { $0.name.contains("/log/") }.reduce(0) { $0 + $1.size }
    #expect((1..<texts.reduce(0) { $0 + $1.utf8.count } / 2).contains(stored))
    await cluster.stop()
  }
}
