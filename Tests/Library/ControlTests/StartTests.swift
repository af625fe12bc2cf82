import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSystem
import Foundation
import Synchronization
import Testing

/// What is said of a cluster that does not run, does not run yet, or does not answer.
@Suite("Clusters that take no requests", .timeLimit(.minutes(20)))
struct StartTests {
  private func withDirectory(_ body: (String) async throws -> Void) async throws {
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent("b-\(UUID().uuidString)").path
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try await body(directory)
  }
  /// Why no client can be made.
  private func refusal(_ directory: String, seconds: Int = 120) async -> ControlError? {
    do throws(ControlError) {
      _ = try await AsyncControlClient.connect(to: directory, seconds: seconds)
      return nil
    } catch { return error }
  }
  private func presence(in directory: String, seconds: Int) async -> ControlClient.Presence {
    await onThread { ControlClient.presence(in: directory, seconds: seconds) }
  }

  @Test("who runs a cluster, or was killed at it, can be seen in the directory; a copy is known for one")
  func lease() async throws {
    try await withDirectory { directory in
      #expect(ClusterLease.state(of: directory) == .none)
      var lease = try ClusterLease.take(directory)
      #expect(try lease?.mark() == false)
      #expect(ClusterLease.state(of: directory) == .held(process: getpid()))
      // Scripts hand all that the file holds to `kill`.
      #expect(try String(contentsOfFile: ClusterLease.path(in: directory), encoding: .utf8) == "\(getpid())\n")
      #expect(try ClusterLease.take(directory) == nil)
      // As when the process is killed: nobody clears it.
      lease = nil
      #expect(ClusterLease.state(of: directory) == .left(process: getpid()))
      #expect(!ClusterLease.isCopy(directory))
      let copy = directory + "/copy"
      try FileManager.default.createDirectory(atPath: copy, withIntermediateDirectories: false)
      for name in ["/up.pid", "/up.inode"] {
        try FileManager.default.copyItem(atPath: directory + name, toPath: copy + name)
      }
      #expect(ClusterLease.isCopy(copy))
      lease = try ClusterLease.take(directory)
      #expect(try lease?.mark() == true)
      lease?.clear()
      lease = nil
      #expect(ClusterLease.state(of: directory) == .none && !ClusterLease.isCopy(directory))
    }
  }

  @Test("a released lease is free at once, although a forked child still shares its descriptor")
  func sharedLease() async throws {
    try await withDirectory { directory in
      var lease = try ClusterLease.take(directory)
      #expect(lease != nil)
      // A duplicate shares the lock in the same way as a child between fork and exec.
      let own = Files.names(in: "/proc/self/fd").first { name in
        (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/" + name))
          == ClusterLease.path(in: directory)
      }
      let shared = dup(try #require(own.flatMap { Int32($0) }))
      defer { close(shared) }
      lease = nil
      #expect(ClusterLease.state(of: directory) == .none)
    }
  }

  @Test("each reason for which nobody answers has its own words, and none makes a cluster at a misspelt path")
  func absence() async throws {
    try await withDirectory { directory in
      let missing = try #require(await refusal(directory + "/shpo"))
      #expect(missing.description.contains("does not exist") && !missing.description.contains("borealis up"))
      let file = directory + "/file"
      #expect(FileManager.default.createFile(atPath: file, contents: nil))
      #expect(await refusal(file)?.description.contains("is not a directory") == true)
      #expect(await refusal(file + "/below")?.description.contains("below a file") == true)
      let empty = try #require(await refusal(directory))
      #expect(empty.description.contains("holds no cluster") && !empty.description.contains("borealis up"))

      try ClusterFile(identifier: "orders", readers: 0, size: "local.small").save(in: directory)
      let stopped = try #require(await refusal(directory))
      #expect(stopped.reason == .notRunning && stopped.description.contains("does not run; `borealis up"))
      var lease = try ClusterLease.take(directory)
      _ = try lease?.mark()
      #expect(await refusal(directory)?.reason == .changing)
      lease = nil
      let killed = try #require(await refusal(directory))
      #expect(killed.reason == .killed && killed.description.contains("was killed"))
    }
  }

  @Test(.enabled(if: geteuid() == 0, "only root can change the owner of a directory"))
  func rootMayUseTheDirectoryOfAnotherUser() async throws {
    try await withDirectory { directory in
      try ClusterFile(identifier: "orders", readers: 0, size: "local.small").save(in: directory)
      #expect(chown(directory, 12_345, 12_345) == 0)
      #expect(await refusal(directory)?.reason == .notRunning)
    }
  }

  @Test("a process that listens and gives no answer is named, and not waited for without end")
  func silence() async throws {
    try await withDirectory { directory in
      let listener = try #require(Listener(ClusterDirectory.socketPath(in: directory)))
      let error = await refusal(directory, seconds: 1)
      #expect(
        error?.description.contains("process \(getpid()), which runs the cluster in \(directory), does not answer")
          == true)
      #expect(await presence(in: directory, seconds: 1) == .silent)
      listener.end()
      #expect(await presence(in: directory, seconds: 1) == .nobody)
    }
  }

  @Test("while a cluster starts and stops everybody is told so; events and the wish to stop get through")
  func phases() async throws {
    try await withDirectory { directory in
      let start = ClusterStart()
      start.enter("recovery of the database")
      let isStopWanted = Mutex(false)
      let server = try ControlServer(starting: start, directory: directory) { isStopWanted.withLock { $0 = true } }
      let error = try #require(await refusal(directory))
      #expect(error.reason == .changing)
      #expect(error.description.contains(#/is starting: recovery of the database, \d+ s so far/#))
      #expect(await presence(in: directory, seconds: 120) == .answers)
      let configuration = ClusterConfiguration("orders") {
        Storage(.inMemory)
        Writer()
      }
      let cluster = try await Cluster.start(configuration, observedBy: start)
      let client = try await AsyncControlClient.connect(to: directory, duringStart: true)
      let answer = await client.ask(ControlRequest("events"))
      _ = try answer.result.get()
      var events: [String] = []
      for case .event(_, _, let text) in answer.replies { events.append(text) }
      #expect(events.contains("the cluster is accepting connections"))
      await #expect(throws: ControlError.self) { try await client.ask(ControlRequest("status")).result.get() }
      _ = try await client.ask(ControlRequest("stop")).result.get()
      #expect(isStopWanted.withLock { $0 })

      server.serve(ManagementService(cluster))
      // Who came during the start goes on.
      _ = try await client.ask(ControlRequest("status")).result.get()
      #expect(await refusal(directory) == nil)
      server.beginStop()
      #expect(await refusal(directory)?.description.contains("is being stopped") == true)
      // A transaction under way may end.
      _ = try await client.ask(ControlRequest("status")).result.get()
      server.stop()
      await cluster.stop()
    }
  }

  /// SQLite, whose instance a test can speak for.
  private struct WantingEngine: ComputeEngine {
    let name = "wanting"
    let onStart: @Sendable (InstanceStart) -> Void
    func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
      onStart(start)
      return try await SQLiteEngine().start(start)
    }
  }

  @Test("an event tells when an instance has again what it was in want of")
  func wantEnds() async throws {
    let onWait = Mutex<(@Sendable (String) -> Void)?>(nil)
    let engine = WantingEngine { start in onWait.withLock { $0 = start.onWait } }
    let cluster = try await Cluster.start(
      ClusterConfiguration("orders") {
        Storage(.inMemory)
        Engine(engine)
        Writer()
      })
    for text in ["", "room for tables to grow: the disks have 5 MiB", "", ""] { onWait.withLock { $0 }?(text) }
    #expect(
      cluster.recentEvents.map(\.description).filter { $0.contains("room") || $0.hasSuffix("again") } == [
        "orders-1: waiting for room for tables to grow: the disks have 5 MiB",
        "orders-1 is no longer waiting for room for tables to grow",
      ])
    await cluster.stop()
  }

  /// SQLite that is not ready before its storage is closed.
  private struct EndlessEngine: ComputeEngine {
    let name = "endless"
    let hasBegun: @Sendable () -> Void
    func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
      start.onWait("a long recovery")
      hasBegun()
      while !start.storage.hasEnded { try? await Task.sleep(for: .milliseconds(5)) }
      throw EngineError(.terminated, start.instance, "its storage was closed")
    }
  }

  @Test("a start can be given up while an instance recovers; its steps and events can be followed")
  func giveUp() async throws {
    let start = ClusterStart()
    let (steps, continuation) = AsyncStream.makeStream(of: Void.self)
    let configuration = ClusterConfiguration("orders") {
      Storage(.inMemory)
      Engine(EndlessEngine { continuation.yield() })
      Writer()
    }
    let begun = Task { try await Cluster.start(configuration, observedBy: start) }
    for await _ in steps { break }
    #expect(start.step == "orders-1 waits for a long recovery" && start.hasInstances)
    await start.giveUp()
    let error = await #expect(throws: ClusterError.self) { try await begun.value }
    guard case .stopped = error else { return #expect(Bool(false), "\(String(describing: error))") }
  }

  @Test("a program that names no policy creates three full copies, and still opens a volume with six")
  func defaultPolicy() async throws {
    try await withDirectory { directory in
      func fullCopies(_ storage: Storage) async throws -> Int? {
        let cluster = try await Cluster.start(ClusterConfiguration("orders") { storage })
        let redundancy = await cluster.status().redundancy
        await cluster.stop()
        return redundancy?.availableFullCopies
      }
      let new = try await fullCopies(Storage(.files(at: directory + "/new")))
      let named = try await fullCopies(Storage(.files(at: directory + "/old"), replication: .aurora))
      let reopened = try await fullCopies(Storage(.files(at: directory + "/old")))
      #expect(new == 3 && named == nil && reopened == nil)
    }
  }

  @Test("the shortcuts have the builder's default policy, and keep that of a volume with six full copies")
  func policyOfTheShortcuts() async throws {
    try await withDirectory { directory in
      func policy(_ cluster: Cluster) async -> String {
        let name = await cluster.status().replication
        await cluster.stop()
        return name
      }
      #expect(await policy(try await Cluster.inMemory("orders")) == "full-and-tail")
      #expect(await policy(try await Cluster.start(ClusterConfiguration("orders") { Writer() })) == "full-and-tail")
      #expect(await policy(try await Cluster.files("orders", at: directory + "/new")) == "full-and-tail")
      let old = ClusterConfiguration("orders") { Storage(.files(at: directory + "/old"), replication: .aurora) }
      try await Cluster.with(old) { _ = try await $0.writer.execute("CREATE TABLE t (n); INSERT INTO t VALUES (7)") }
      let reopened = try await Cluster.files("orders", at: directory + "/old")
      #expect(try await reopened.writer.rows("SELECT n FROM t")[0][0] == 7)
      #expect(await policy(reopened) == "aurora")
    }
  }

  @Test("a storage node that is not opened at the start is in the events and in the status, with the reason")
  func unopenedNode() async throws {
    try await withDirectory { directory in
      let configuration = ClusterConfiguration("orders") {
        Storage(.files(at: directory))
        Writer()
      }
      var cluster = try await Cluster.start(configuration)
      // Without a complete base backup, the next start would also warn about the backup.
      try await cluster.archive()
      await cluster.stop()
      try FileManager.default.removeItem(atPath: directory + "/zone-c/node-2")
      cluster = try await Cluster.start(configuration)
      let events = cluster.recentEvents.filter { $0.level == .warning }.map(\.description)
      #expect(events.count == 1 && events.first?.contains("storage node n2 could not be opened") == true, "\(events)")
      let nodes = await cluster.status().nodes
      #expect(nodes.compactMap(\.trouble).count == 1 && nodes[2].trouble?.contains("node-2") == true)
      await cluster.stop()
    }
  }
}

/// A socket on which somebody listens who never answers.
private final class Listener {
  private let descriptor: Int32
  private let path: String

  init?(_ path: String) {
    self.path = path
    descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: Array(path.utf8)) }
    let bound = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
    guard bound == 0, listen(descriptor, 8) == 0 else { return nil }
  }
  func end() {
    close(descriptor)
    unlink(path)
  }
  deinit { close(descriptor) }
}
