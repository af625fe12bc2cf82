import BorealisClusterModel
import BorealisFileSystem
import BorealisMount
import BorealisSystem
import Foundation
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// What a process that was killed leaves on the machine.
  @Suite struct LeftoverTests {
    /// A mount as the kernel keeps it when the process that served it is gone.
    private static func leaveMount(at path: String) throws {
      let device = open("/dev/fuse", O_RDWR | O_CLOEXEC)
      try #require(device >= 0)
      defer { close(device) }
      let options = "fd=\(device),rootmode=40000,user_id=0,group_id=0"
      let code = mount("borealis", path, "fuse.borealis", 0, options)
      try #require(code == 0)
    }
    /// The files of a server that was not ended in good order, and a directory for its mount.
    private static func leaveServer(of servers: TestServers, in path: String) throws -> ServerFiles {
      var configuration = servers.configuration()
      configuration.runDirectory = path
      let files = try ServerFiles(configuration, owner: try ServiceUser.needed("postgres"))
      try files.write([], hasLDAP: false)
      try SystemFiles.makeDirectory(path + "/data-mount", mode: 0o755)
      return files
    }

    /// The next process begins with the first directory, and may never come to use another one.
    @Test(.enabled(if: geteuid() == 0, "only root can make a mount that nobody serves"))
    func theFirstLifeOfAnInstanceCleansAllItsDirectories() async throws {
      try await withServers { servers in
        // Too long a path for a socket.
        let directories = EngineDirectories(servers.directory + "/" + String(repeating: "engine", count: 15))
        let home = directories.home("orders", "orders-1")
        try await blocking {
          let dead = try Self.leaveServer(of: servers, in: home + "/1")
          let used = try Self.leaveServer(of: servers, in: home + "/2")
          defer { for files in [dead, used] { files.removeTemporarySocket() } }
          #expect(dead.socketDirectory.hasPrefix("/tmp/borealis-"))
          try Self.leaveMount(at: home + "/1/data-mount")
          defer { umount2(home + "/1/data-mount", Int32(MNT_DETACH)) }
          let other = try FUSEMounter().mount(
            try VolumeFileSystem.format(on: InMemoryPageSpace()), at: home + "/2/data-mount", options: MountOptions())
          defer { other.abort() }

          let first = directories.claim("orders", "orders-1", FUSEMounter())
          #expect(first == home + "/0")
          let mounts = try #require(SystemFiles.text(of: "/proc/self/mounts"))
          #expect(!mounts.contains(home + "/1/"))
          #expect(!SystemFiles.exists(dead.socketDirectory))
          // What a process uses is left alone.
          #expect(mounts.contains(home + "/2/") && other.isMounted)
          #expect(SystemFiles.exists(used.socketDirectory))
        }
      }
    }
  }
}
