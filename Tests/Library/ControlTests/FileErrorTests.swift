import Borealis
import BorealisClusterDirectory
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisService

/// How the files of a cluster directory are removed, and what happens if they cannot be read.
@Suite struct FileErrorTests {
  /// A tree that is deeper than the longest path can be removed only if no entry is looked up by its whole path.
  @Test func removalDescendsThroughDescriptorsAndFollowsNoLink() throws {
    try withTemporaryDirectory { folder in
      for name in ["tree", "outside"] { try Files.makeDirectory("\(folder)/\(name)", mode: 0o700) }
      try Files.write("kept", to: folder + "/outside/file", mode: 0o600)
      #expect(symlink(folder + "/outside", folder + "/tree/link") == 0)
      let name = String(repeating: "d", count: 200)
      var directory = open(folder + "/tree", O_RDONLY | O_CLOEXEC)
      for _ in 0..<25 {
        #expect(mkdirat(directory, name, 0o700) == 0)
        let child = openat(directory, name, O_RDONLY | O_CLOEXEC)
        close(directory)
        directory = child
      }
      close(directory)
      Files.removeAll(folder + "/tree")
      #expect(!Files.exists(folder + "/tree"))
      #expect(Files.text(of: folder + "/outside/file") == "kept")
    }
  }
  @Test func aReplacedProgramKeepsItsPath() throws {
    try withTemporaryDirectory { folder in
      let target = folder + "/borealis (deleted)"
      #expect(SystemInfo.programPath(fromLinkTarget: target) == folder + "/borealis")
      try Files.write("", to: target, mode: 0o700)
      #expect(SystemInfo.programPath(fromLinkTarget: target) == target)
    }
  }
  /// A directory in place of a file makes the read fail even for root.
  @Test func anUnreadableStateFileDoesNotCountAsMissing() throws {
    try withTemporaryDirectory { folder in
      for name in ["definition.json", "network.json", "stored.json", "blue-green.json", "audit/head"] {
        try Files.makeDirectory("\(folder)/\(name)", mode: 0o700)
      }
      let trail = try AuditTrail(ClusterFile(identifier: "shop", readers: 0, size: "local.small"), in: folder)
      #expect(throws: ControlError.self) { try DefinitionState.load(from: folder) }
      #expect(throws: ControlError.self) { try ManagedNetwork.load(from: folder) }
      #expect(throws: ControlError.self) { try SharedDirectory.take(folder, given: nil) }
      #expect(throws: ControlError.self) { try BlueGreen.Record.load(from: folder) }
      #expect(throws: ControlError.self) { try trail.head() }
    }
  }
  @Test func aRestoreMovesNothingAfterAnIncompleteListing() throws {
    try withTemporaryDirectory { folder in
      let target = try RestoreTarget(folder + "/r")
      try target.begin(hold: "hold")
      try Files.write("", to: target.staging + "/volume.id", mode: 0o600)
      #expect(throws: ControlError.self) { try target.commit() }
      #expect(!Files.exists(target.path + "/volume.id"))
    }
  }
  @Test func aRotationDoesNotSkipAnUnreadablePassword() throws {
    try withTemporaryDirectory { folder in
      let secrets = ServerSecrets(in: folder)
      let missing = try PasswordService.storedPassword(in: secrets)
      #expect(missing == nil)
      try Files.makeDirectory(folder + "/secrets/" + ServerSecrets.passwordName, mode: 0o700)
      #expect(throws: SystemError.self) { try PasswordService.storedPassword(in: secrets) }
    }
  }
}
