#if RADOS
  import BorealisTestSupport
  import Borealis
  import BorealisRADOS
  import BorealisSystem
  import Foundation
  import Testing

  /// The Ceph that `Tests/EndToEnd/Ceph/cluster.sh` has started for these tests; they never use another one.
  enum TestCeph {
    static func directory() throws -> String {
      try #require(
        ProcessInfo.processInfo.environment["CEPH_TEST_DIRECTORY"],
        "these tests need a Ceph of their own: run them under 'Tests/EndToEnd/Ceph/cluster.sh run'")
    }

    /// A place that nobody has used.
    static func options(pool: String = "borealis", zonePools: [String] = []) throws -> RADOSOptions {
      RADOSExit.skipDestructors()
      var options = RADOSOptions(pool: pool, name: "test-" + UUID().uuidString.prefix(8), zonePools: zonePools)
      options.configurationFile = try directory() + "/ceph.conf"
      options.user = "borealis"
      // The machine that runs the tests may be crowded.
      (options.patience, options.answerLimit) = (.seconds(60), .seconds(120))
      return options
    }

    /// Runs `ceph` or `rados` as the administrator, and gives what it prints.
    @discardableResult
    static func run(_ command: String) throws -> String {
      let words = command.split(separator: " ").map(String.init)
      let program = Program(
        path: "/usr/bin/" + words[0], arguments: Array(words.dropFirst()),
        environment: ["CEPH_CONF=\(try directory())/ceph.conf", "PATH=/usr/bin:/bin"])
      return try ChildProcess.run(program, milliseconds: 120_000, failing: SystemError.self).joined(separator: "\n")
    }
    @discardableResult
    static func rados(_ options: RADOSOptions, _ command: String) throws -> String {
      try run("rados -p \(options.pool) -N \(options.name) \(command)")
    }
    /// Makes `text` all that an object holds.
    static func put(_ text: String, as object: String, _ options: RADOSOptions) throws {
      let path = try directory() + "/" + UUID().uuidString
      try text.write(toFile: path, atomically: false, encoding: .utf8)
      try rados(options, "put \(object) \(path)")
    }

    /// Does to the holder of a lock what another host does that takes over: to Ceph that is the holder's death.
    static func shutOutHolder(of object: String, _ options: RADOSOptions) throws {
      let lock = try rados(options, "lock info \(object) borealis")
      let address = try #require(lock.firstMatch(of: /127\.0\.0\.1:0\\?\/(\d+)/), "\(lock)")
      try run("ceph osd blocklist add 127.0.0.1:0/\(address.1)")
    }

    /// Makes all disks really full, by lowering the mark at which they are, or gives them room again.
    static func setFull(_ isFull: Bool) throws {
      // A disk takes each mark to be at least the one before it.
      let marks = zip(
        ["nearfull", "backfillfull", "full"], isFull ? ["0.0001", "0.0002", "0.0003"] : ["0.85", "0.9", "0.95"])
      for (mark, ratio) in marks { try run("ceph osd set-\(mark)-ratio \(ratio)") }
      try blockUntil("the disks are \(isFull ? "" : "not ")full") {
        let map = try run("ceph osd dump")
        return map.matches(of: /exists,full/).count == (isFull ? 3 : 0) && map.contains("hashpspool,full") == isFull
      }
    }
  }

  /// Runs a test that blocks on a thread of its own.
  func blockingTest(_ body: @escaping @Sendable () throws -> Void) async throws {
    try await onThread { Result(catching: body) }.get()
  }

  /// What a call throws; nil where it returns.
  func failure<T>(_ body: () throws -> T) -> StorageBackendError? {
    do { _ = try body() } catch { return error as? StorageBackendError }
    return nil
  }

  extension StorageBackend {
    func bytes(_ file: StorageFile, at offset: UInt64 = 0, count: Int) throws -> [UInt8] {
      var result = [UInt8](repeating: 0xA5, count: count)
      try result.withUnsafeMutableBytes { try read(file, at: offset, into: $0) }
      return result
    }
  }
#endif
