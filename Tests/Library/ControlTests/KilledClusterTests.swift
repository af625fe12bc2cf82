#if canImport(Glibc)
  import BorealisTestSupport
  import Borealis
  import BorealisClusterDirectory
  import BorealisControl
  import BorealisSystem
  import Foundation
  import Synchronization
  import Testing

  /// `borealis up` that is killed, and what others do until the next one.
  @Suite("Clusters whose process was killed", .timeLimit(.minutes(20)))
  struct KilledClusterTests {
    /// A run of the tool, whose output goes to a file.
    private final class Run: @unchecked Sendable {
      // @unchecked: one task at a time uses it.
      let process = Process()
      let output: String

      init(_ arguments: [String], output: String) throws {
        self.output = output
        _ = FileManager.default.createFile(atPath: output, contents: nil)
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: output))
        process.executableURL = URL(fileURLWithPath: ProcessTests.tool)
        process.arguments = arguments
        process.standardInput = FileHandle.nullDevice
        process.standardOutput = file
        process.standardError = file
        try process.run()
      }
      var text: String { (try? String(contentsOfFile: output, encoding: .utf8)) ?? "" }
      /// Whether it says something before it ends.
      func says(_ words: String) async throws -> Bool {
        while !text.contains(words) {
          guard process.isRunning else { return text.contains(words) }
          try await Task.sleep(for: .milliseconds(10))
        }
        return true
      }
      func kill() {
        if process.isRunning { Glibc.kill(process.processIdentifier, SIGKILL) }
        process.waitUntilExit()
      }
    }
    /// Runs the tool to its end: exit code and all that it says.
    private func run(_ arguments: [String], output: String) async throws -> (code: Int32, text: String) {
      try await ProcessTests.blocking {
        let run = try Run(arguments, output: output)
        run.process.waitUntilExit()
        return (run.process.terminationStatus, run.text)
      }
    }

    @Test("scripts that use it do not keep a killed cluster from coming back; `down` says that it is not to")
    func comesBack() async throws {
      let directory = FileManager.default.temporaryDirectory.appendingPathComponent("b-\(UUID().uuidString)").path
      defer {
        for i in 0..<8 { try? FileManager.default.removeItem(atPath: "\(directory).\(i)") }
        try? FileManager.default.removeItem(atPath: directory)
      }
      var up = try Run(["up", directory, "--readers", "0"], output: directory + ".0")
      defer { up.kill() }
      try #require(try await up.says("Ctrl-C stops it"), "\(up.text)")
      // As a script would: again and again, without a pause.
      let end = Flag()
      let scripts = (1...2).map { i in
        Task {
          var failures: [String] = []
          while !end.isOn {
            let result = try await run(["sql", "--cluster", directory, "SELECT 1"], output: "\(directory).\(i)")
            // What was under way when the process was killed.
            let isCut = ["before it replied", "from the cluster failed", "closed the socket"].contains {
              result.text.contains($0)
            }
            // On a busy machine, the command can give up before the next `up` answers.
            let error = result.text.split(separator: "\n").last { !$0.hasPrefix("waiting: ") } ?? ""
            let hasTimedOut = ["was killed", "is starting", "does not answer"].contains { error.contains($0) }
            if result.code != 0, !isCut, !hasTimedOut { failures.append(result.text) }
          }
          return failures
        }
      }
      for _ in 0..<2 {
        up.kill()
        up = try Run(["up", directory], output: directory + ".0")
        #expect(try await up.says("Ctrl-C stops it"), "\(up.text)")
      }
      end.isOn = true
      for script in scripts {
        let failures = try await script.value
        #expect(failures.isEmpty, "\(failures)")
      }

      up.kill()
      #expect(ClusterLease.state(of: directory) == .left(process: up.process.processIdentifier))
      let status = try await run(["status", directory], output: directory + ".3")
      #expect(status.code == 1 && status.text.contains("was killed"), "\(status)")
      let down = try await run(["down", directory], output: directory + ".4")
      #expect(down.code == 0 && down.text.contains("was not running: its process had been killed"), "\(down)")
      // Now it is a stopped cluster like others, which `sql` starts for itself.
      let sql = try await run(["sql", "--cluster", directory, "SELECT 41 + 1"], output: directory + ".5")
      #expect(sql.code == 0 && sql.text.contains("42"), "\(sql)")
      #expect(try await run(["down", directory], output: directory + ".6").code == 1)
    }
  }
#endif
