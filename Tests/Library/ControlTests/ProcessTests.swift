#if canImport(Glibc)
  import Borealis
  import BorealisClusterDirectory
  import BorealisControl
  import BorealisSystem
  import BorealisTestSupport
  import Foundation
  import Testing

  /// What needs a process of its own: `borealis up`, and a server without open files.
  @Suite("Control across processes", .timeLimit(.minutes(20)))
  struct ProcessTests {
    private let control = ControlTests()

    @Test("a cluster goes on when nobody hears its warnings, may open many files, and has ended when `down` says so")
    func upAndDown() async throws {
      let directory = FileManager.default.temporaryDirectory.appendingPathComponent("b-\(UUID().uuidString)").path
      let output = directory + ".txt"
      defer { for path in [directory, output] { try? FileManager.default.removeItem(atPath: path) } }
      #expect(FileManager.default.createFile(atPath: output, contents: nil))
      func hasSaid(_ words: String) -> Bool {
        (try? String(contentsOfFile: output, encoding: .utf8))?.contains(words) == true
      }
      let (up, errors) = (Process(), Pipe())
      up.executableURL = URL(fileURLWithPath: "/bin/sh")
      up.arguments = ["-c", #"ulimit -Sn 256; exec "$0" up "$1" --readers 0"#, Self.tool, directory]
      up.standardInput = FileHandle.nullDevice
      up.standardOutput = try FileHandle(forWritingTo: URL(fileURLWithPath: output))
      up.standardError = errors
      try up.run()
      defer { if up.isRunning { kill(up.processIdentifier, SIGKILL) } }
      try errors.fileHandleForReading.close()
      while !hasSaid("Ctrl-C stops it") {
        try #require(up.isRunning)
        try await Task.sleep(for: .milliseconds(10))
      }

      let limits = try String(contentsOfFile: "/proc/\(up.processIdentifier)/limits", encoding: .utf8)
      let files = limits.split(separator: "\n").first { $0.hasPrefix("Max open files") }?.split(separator: " ") ?? []
      #expect(files.count > 3 && Int(files[3]).map { $0 > 256 } == true, "\(files)")

      // It cannot write its file, says so to whoever changes something, and goes on.
      let obstacle = ClusterFile.path(in: directory) + ".new"
      try FileManager.default.createDirectory(atPath: obstacle, withIntermediateDirectories: false)
      let answers = try await control.ask(
        directory, [ControlRequest("modify", ["instance": "demo-1", "tier": "3"]), ControlRequest("status")])
      #expect(throws: ControlError.self) { try answers[0].result.get() }
      _ = try answers[1].result.get()

      let status = try await Self.blocking {
        // A transaction under way holds the end up for a second.
        let client = try ControlClient(directory: directory)
        try client.ask(ControlRequest("sql", ["sql": "BEGIN IMMEDIATE"]))
        let down = Process()
        down.executableURL = URL(fileURLWithPath: Self.tool)
        down.arguments = ["down", directory]
        down.standardOutput = FileHandle.nullDevice
        try down.run()
        down.waitUntilExit()
        withExtendedLifetime(client) {}
        return down.terminationStatus
      }
      #expect(status == 0 && hasSaid("the cluster has stopped"))
    }

    @Test("a server that was out of open files answers when there are some again")
    func outOfFiles() async {
      // Others in this process would be without files, too.
      await #expect(processExitsWith: .success) { try await ProcessTests.useUpFiles() }
    }
    /// Starts a server with the last free file descriptor, so that `accept` fails until the limit is restored.
    ///
    /// The server has no cluster, because Swift's thread pool must be idle. While tasks are queued, libdispatch opens
    /// files in `/proc` every second, and ends the process if it cannot.
    private static func useUpFiles() async throws {
      try await withTemporaryPath { directory in
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        // libdispatch has finished its initialization when a timer has fired.
        try await Task.sleep(for: .milliseconds(50))
        try await blocking {
          // This lets the pool become idle.
          usleep(200_000)
          let next = dup(0)
          close(next)
          var limit = rlimit()
          getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
          var lowered = rlimit(rlim_cur: rlim_t(next) + 1, rlim_max: limit.rlim_max)
          setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &lowered)
          let server = try ControlServer(starting: ClusterStart(), directory: directory) {}
          defer { server.stop() }
          usleep(300_000)
          let isExhausted = dup(0) < 0
          setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
          try #require(isExhausted)
          try #require(ControlClient.presence(in: directory, seconds: 120) == .answers)
        }
      }
    }

    /// Runs what blocks on a thread of its own.
    static func blocking<T: Sendable>(_ body: @escaping @Sendable () throws -> T) async throws -> T {
      try await withCheckedThrowingContinuation { continuation in
        Thread.detachNewThread { continuation.resume(with: Result { try body() }) }
      }
    }
    /// The tool that was built with these tests: it stands beside their bundle.
    static var tool: String {
      var folder = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
      for argument in CommandLine.arguments where argument.contains(".xctest") {
        folder = URL(fileURLWithPath: argument).deletingLastPathComponent()
      }
      while !FileManager.default.isExecutableFile(atPath: folder.path + "/borealis"), folder.path != "/" {
        folder.deleteLastPathComponent()
      }
      return folder.path + "/borealis"
    }
  }
#endif
