import BorealisTestSupport
import Borealis
import BorealisComputeEngine
import BorealisService
import BorealisSystem
import Foundation
import Testing

@testable import BorealisCommandLine
@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// `borealis up --engine postgresql` as a process, and what it leaves behind.
  @Suite(.serialized) struct UpTests {
    @Test(
      "a port that is taken: an error that names it, no server and no mount left; endpoints added later keep theirs")
    func portTaken() async throws {
      let directory = "/tmp/bpg-up-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"
      let holder = try #require(Listener.pair()).1
      do {
        // The second endpoint's: the first one listens already.
        let up = try Tool("up", directory, "--engine", "postgresql", "--readers", "0", "--port", "\(holder.port - 1)")
        let said = await onThread { up.readToEnd() }
        #expect(up.status != 0)
        #expect(said.contains("endpoint 'reader' cannot listen on 127.0.0.1:\(holder.port)"), "\(said)")
        #expect(said.contains("ss -ltnup") && said.contains("--port"), "\(said)")
        #expect(Self.leftovers(directory) == [])
        // It was looked at before anything was made.
        #expect(!FileManager.default.fileExists(atPath: "\(directory)/volume.meta"))

        let first = try #require(Listener.pair()).0.port
        let custom = TestServers.freePort()
        // Two times, the second with the ports that were kept.
        for round in 1...2 {
          let up = try Tool("up", directory, "--engine", "postgresql", "--readers", "0", "--port", "\(first)")
          let isUp = await onThread { up.wait(for: "Ctrl-C stops it") }
          try #require(isUp, "\(up.text)")
          if round == 1 {
            let taken = try Tool("endpoint", "add", directory, "taken", "--port", "\(holder.port)")
            #expect(await onThread { taken.readToEnd() }.contains("cannot listen on 127.0.0.1:\(holder.port)"))
            #expect(taken.status != 0)
            let added = try Tool(
              "endpoint", "add", directory, "all", "--excluded-members", "", "--port", "\(custom)")
            let line = await onThread { added.readToEnd() }
            #expect(line.contains("all leads to demo-1; it listens on 127.0.0.1:\(custom)"), "\(line)")
          }
          let list = try Tool("endpoint", "list", directory)
          let lines = await onThread { list.readToEnd() }.split(separator: "\n")
          #expect(lines.count == 5 && lines.last?.contains("127.0.0.1:\(custom)") == true, "\(lines)")
          #expect(Listener.canConnect(to: first) && Listener.canConnect(to: custom))
          let down = try Tool("down", directory)
          _ = await onThread { down.readToEnd() }
          #expect(await onThread { up.readToEnd() }.isEmpty == false)
          #expect(up.status == 0)
          #expect(Self.leftovers(directory) == [])
        }
      } catch {
        await removeWhenUnmounted(directory)
        throw error
      }
      await removeWhenUnmounted(directory)
    }

    @Test(
      "the lines that it prints lead psql to the writer, a reader and each instance, and names do: also after failovers and lost parts"
    )
    func printedLines() async throws {
      let directory = "/tmp/bpg-up-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"
      do {
        let up = try Tool("up", directory, "--engine", "postgresql", "--readers", "1")
        let isUp = await onThread { up.wait(for: "Ctrl-C stops it") }
        // The cluster endpoint's, the reader endpoint's, and those of demo-1 and demo-2.
        let lines = up.text.split(separator: "\n").filter { $0.contains("PGPASSWORD=") }.map(String.init)
        try #require(isUp && lines.count == 4, "\(up.text)")
        let hosts = lines.map { $0.firstMatch(of: /host=(\S+)/).map { String($0.output.1) } }
        let names = try #require(
          up.text.firstMatch(of: /names: dig @127.0.0.1 -p (\d+)/).flatMap { UInt16($0.output.1) }, "\(up.text)")
        let name = "SELECT current_setting('cluster_name'), pg_is_in_recovery()"
        #expect(try await psql(lines[0], "CREATE TABLE t (id int); INSERT INTO t VALUES (1); \(name)") == "demo-1|f\n")
        try await eventually("the reader shows it") {
          try await psql(lines[1], "\(name) FROM t") == "demo-2|t\n"
        }
        #expect(try await psql(lines[2], name) == "demo-1|f\n")
        #expect(try await psql(lines[3], name) == "demo-2|t\n")
        #expect(await onThread { lookUp("demo.cluster.local", at: names) } == hosts[2])
        #expect(await onThread { lookUp("demo-ro.cluster.local", at: names) } == hosts[3])
        let endpoints = try JSONDecoder().decode(
          [ClusterStatus.Endpoint].self, from: Data(try await borealis("endpoint", "list", directory, "--json").utf8))
        #expect(endpoints.map { ($0.accepted ?? 0) > 0 } == [true, true], "\(endpoints)")
        func status() async throws -> ClusterStatus {
          try JSONDecoder().decode(
            ClusterStatus.self, from: Data(try await borealis("status", directory, "--json").utf8))
        }
        func nodesDown() async throws -> [String] {
          try await status().nodes.filter { !$0.isRunning }.map(\.identifier)
        }
        // The server is to know when the disk is full.
        let mount = directory + "/postgresql/demo/demo-1/0/data-mount"
        let room = MountCapacity(ofDiskWith: directory, copies: 6).total.value
        #expect(MountCapacity(ofDiskWith: mount, copies: 1).total.value == room - room % 8192)
        let authority = try #require(try await status().certificateAuthority)
        #expect(lines[0].contains("sslrootcert=\(authority)") && FileManager.default.fileExists(atPath: authority))
        // Names are enough for these: each has an address of its own, and the standard port.
        let words = try await borealis("status", directory).split(whereSeparator: \.isWhitespace)
        #expect(words.count { $0.hasPrefix("127.") && !$0.hasPrefix("127.0.0.1:") && $0.hasSuffix(":5432") } == 2)

        _ = try await borealis("chaos", directory, "kill-writer")
        try await eventually("the line leads to the new writer") { try await psql(lines[0], name) == "demo-2|f\n" }
        #expect(await onThread { lookUp("demo.cluster.local", at: names) } == hosts[3])
        _ = try await borealis("chaos", directory, "kill-node", "n2")
        #expect(try await nodesDown() == ["n2"])
        #expect(try await psql(lines[0], "INSERT INTO t VALUES (2) RETURNING id") == "2\n")
        _ = try await borealis("chaos", directory, "start-node", "n2")
        #expect(try await nodesDown() == [])
        _ = try await borealis("chaos", directory, "zone-down", "a")
        #expect(try await nodesDown() == ["n0", "n3"])
        #expect(try await psql(lines[0], "INSERT INTO t VALUES (3) RETURNING id") == "3\n")
        _ = try await borealis("chaos", directory, "zone-up", "a")
        try await eventually("the reader is back, and shows all", seconds: 300) {
          try await psql(lines[1], "SELECT current_setting('cluster_name'), sum(id) FROM t") == "demo-1|6\n"
        }
        #expect(try await borealis("add-reader", directory).contains("demo-3 takes connections"))
        let report = try await borealis("failover", directory, "demo-3")
        #expect(report.contains("failover (planned): demo-2"), "\(report)")
        try await eventually("the line leads to the reader that was added") {
          try await psql(lines[0], name) == "demo-3|f\n"
        }
        _ = try await borealis("down", directory)
        #expect(up.status == 0)
      } catch {
        await removeWhenUnmounted(directory)
        throw error
      }
      await removeWhenUnmounted(directory)
    }
    /// Runs a statement with a line that the tool has printed, and returns what psql says.
    private func psql(_ line: String, _ sql: String) async throws -> String {
      let shell = try Tool(program: "/bin/sh", ["-c", "\(line) -XAtqc \"\(sql)\""])
      return await onThread { shell.readToEnd() }
    }
    /// Runs the tool, expects it to succeed, and returns what it says.
    private func borealis(_ arguments: String...) async throws -> String {
      let tool = try Tool(program: Tool.borealis, arguments)
      let said = await onThread { tool.readToEnd() }
      #expect(tool.status == 0, "\(arguments): \(said)")
      return said
    }

    @Test("`borealis sql` needs no password, and takes a dump of the whole cluster that has the cluster's own role")
    func scriptsAfterANewPassword() async throws {
      let directory = "/tmp/bpg-up-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"
      do {
        let up = try Tool("up", directory, "--engine", "postgresql", "--readers", "0")
        let isUp = await onThread { up.wait(for: "Ctrl-C stops it") }
        let line = try #require(up.text.split(separator: "\n").first { isUp && $0.contains("PGPASSWORD=") })
        let script = """
          set -e
          sql() { "$0" sql --cluster \(directory) "$@"; }
          \(line.replacing(" psql ", with: " pg_dumpall --clean --if-exists -d ")) > \(directory)/all.sql
          grep -q 'CREATE ROLE borealisadmin' \(directory)/all.sql
          sql < \(directory)/all.sql
          sql "ALTER ROLE postgres PASSWORD 'mine'"
          printf '%s\\n' '\\connect postgres' 'CREATE TABLE orders (id int);' | sql
          sql '\\dt'
          sql .dump
          """
        let shell = try Tool(program: "/bin/sh", ["-c", script, Tool.borealis])
        let said = await onThread { shell.readToEnd() }
        #expect(shell.status == 0 && said.contains("CREATE TABLE public.orders"), "\(said)")
        let down = try Tool("down", directory)
        _ = await onThread { down.readToEnd() }
        #expect(up.status == 0)
      } catch {
        await removeWhenUnmounted(directory)
        throw error
      }
      await removeWhenUnmounted(directory)
    }

    /// Processes and mounts of a directory.
    private static func leftovers(_ directory: String) -> [String] {
      var found = ((try? String(contentsOfFile: "/proc/self/mounts", encoding: .utf8)) ?? "").split(separator: "\n")
        .map(String.init).filter { $0.contains(directory) }
      for process in (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? [] where Int(process) != nil {
        let words = (try? String(contentsOfFile: "/proc/\(process)/cmdline", encoding: .utf8)) ?? ""
        if words.contains(directory) { found.append("\(process): \(words)") }
      }
      if FileManager.default.fileExists(atPath: directory + "/control.sock") { found.append("control.sock") }
      return found
    }
  }
}

/// `borealis`, run as a process; ended with the object.
private final class Tool: @unchecked Sendable {
  // @unchecked: a test has one thread at a time wait for it.
  private let process = Process()
  private let output = Pipe()
  private(set) var text = ""

  /// The tool that was built with these tests.
  static var borealis: String {
    var folder = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
    for argument in CommandLine.arguments where argument.contains(".xctest") {
      folder = URL(fileURLWithPath: argument).deletingLastPathComponent()
    }
    while !FileManager.default.isExecutableFile(atPath: folder.path + "/borealis"), folder.path != "/" {
      folder.deleteLastPathComponent()
    }
    return folder.path + "/borealis"
  }
  convenience init(_ arguments: String...) throws { try self.init(program: Tool.borealis, arguments) }
  init(program: String, _ arguments: [String]) throws {
    process.executableURL = URL(fileURLWithPath: program)
    process.arguments = arguments
    process.standardOutput = output
    process.standardError = output
    process.standardInput = FileHandle.nullDevice
    try process.run()
  }
  deinit { if process.isRunning { kill(process.processIdentifier, SIGKILL) } }
  var status: Int32 {
    process.waitUntilExit()
    return process.terminationStatus
  }
  /// All that it says until its end.
  func readToEnd() -> String {
    text += String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    return text
  }
  /// Whether it says that before its end.
  func wait(for sentence: String) -> Bool {
    while !text.contains(sentence) {
      let more = output.fileHandleForReading.availableData
      if more.isEmpty { return false }
      text += String(decoding: more, as: UTF8.self)
    }
    return true
  }
}

/// Somebody else who has a port.
private final class Listener {
  let port: UInt16
  private let socket: Int32

  init?(_ wanted: UInt16 = 0) {
    socket = Listener.make()
    var at = Listener.local(wanted)
    var size = socklen_t(MemoryLayout<sockaddr_in>.size)
    let socket = socket
    let isListening = withUnsafeMutablePointer(to: &at) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(socket, $0, size) == 0 && listen(socket, 8) == 0 && getsockname(socket, $0, &size) == 0
      }
    }
    port = UInt16(bigEndian: at.sin_port)
    guard isListening else { return nil }
  }
  deinit { close(socket) }

  /// Two ports, one after the other.
  static func pair() -> (Listener, Listener)? {
    for _ in 0..<100 {
      if let first = Listener(.random(in: 20_000..<32_000)), let second = Listener(first.port + 1) {
        return (first, second)
      }
    }
    return nil
  }
  private static func make() -> Int32 { Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0) }
  private static func local(_ port: UInt16) -> sockaddr_in {
    var at = sockaddr_in()
    at.sin_family = sa_family_t(AF_INET)
    at.sin_port = port.bigEndian
    at.sin_addr.s_addr = inet_addr("127.0.0.1")
    return at
  }
  static func canConnect(to port: UInt16) -> Bool {
    let socket = make()
    defer { close(socket) }
    var to = local(port)
    return withUnsafePointer(to: &to) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
      }
    } == 0
  }
}
