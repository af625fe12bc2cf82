import Borealis
import BorealisClusterDirectory
import BorealisControl
import Foundation
import Testing

/// What `borealis up` finds in a cluster's directory.
@Suite("Directories of clusters")
struct DirectoryTests {
  private func withDirectory(_ body: (String) async throws -> Void) async throws {
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent("b-\(UUID().uuidString)").path
    defer { try? FileManager.default.removeItem(atPath: directory) }
    try await body(directory)
  }
  /// What is wrong with a directory; nil where a cluster can be kept there.
  private func problem(_ path: String) -> String? {
    do throws(ControlError) {
      try ClusterDirectory.prepare(path)
      return nil
    } catch { return error.description }
  }

  @Test("a spool that cannot be read does not count as empty")
  func unreadableSpool() async throws {
    try await withDirectory { directory in
      try ClusterDirectory.prepare(directory)
      #expect(!ClusterFile.hasSpooled(in: directory))
      // Not even root can open a link to itself.
      try FileManager.default.createSymbolicLink(atPath: directory + "/spool", withDestinationPath: "spool")
      #expect(ClusterFile.hasSpooled(in: directory))
    }
  }

  @Test("a directory into which others may have put something is refused, with what to do; a new one is made")
  func owners() async throws {
    try await withDirectory { directory in
      let own = directory + "/own"
      #expect(problem(own) == nil && problem(own + "/") == nil)
      try FileManager.default.createSymbolicLink(atPath: directory + "/link", withDestinationPath: own)
      for path in ["/link", "/link/", "/link/."] {
        #expect(problem(directory + path)?.contains("symbolic link") == true)
      }
      // As with a umask of 002: the group is the user's own.
      #expect(chmod(own, 0o775) == 0 && problem(own) == nil)
      #expect(chmod(own, 0o777) == 0 && problem(own)?.contains("chmod go-w") == true)
      #expect(chmod(own, 0o755) == 0)
      // Only root can give a directory away; to others root's own are another user's.
      let isRoot = geteuid() == 0
      if isRoot { #expect(chown(own, 12_345, 12_345) == 0) }
      #expect(problem(isRoot ? own : "/etc")?.contains("another user") == true)
    }
  }

  @Test("an endpoint may be called dns: the name server's port is kept beside its own, and found in older files")
  func nameServerPort() async throws {
    try await withDirectory { directory in
      var file = ClusterFile(identifier: "orders", readers: 0, size: "local.small")
      file.ports = ["cluster": 5432, "dns": 5353]
      try file.save(in: directory)
      file = try #require(try ClusterFile.load(from: directory))
      #expect(file.ports == ["cluster": 5432, ClusterFile.nameServer: 5353])
      #expect(IdentifierRules.problem(of: ClusterFile.nameServer) != nil)

      let cluster = try await Cluster.inMemory("orders", readers: 0)
      try await cluster.setEndpoint(CustomEndpoint("dns", .any, .allExcept([])))
      cluster.setAddress(EngineAddress(host: "127.0.0.1", port: 5440), ofEndpoint: "dns")
      file.update(from: await cluster.status(), cluster.customEndpoints)
      await cluster.stop()
      try file.save(in: directory)
      #expect(
        try ClusterFile.load(from: directory)?.ports
          == ["cluster": 5432, ClusterFile.nameServer: 5353, "dns": 5440])
    }
  }
}
