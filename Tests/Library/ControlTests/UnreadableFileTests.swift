import Borealis
import BorealisSystem
import BorealisTestSupport
import Testing

/// Even root cannot read a directory or open a link to itself, so these stand for files on a failing disk.
@Suite struct UnreadableFileTests {
  @Test func aReadErrorIsNotTheEndOfTheFile() throws {
    try withTemporaryDirectory { directory in #expect(Files.text(of: directory) == nil) }
  }
  @Test func anUnreadableSecretIsNotAbsent() throws {
    try withTemporaryDirectory { directory in
      try Files.makeDirectory(directory + "/secrets", mode: 0o700)
      try #require(symlink("ca.key", directory + "/secrets/ca.key") == 0)
      let secrets = ServerSecrets(in: directory)
      #expect(throws: SystemError.self) { try secrets.text("ca.key") }
      #expect(try secrets.text("ca.crt") == nil)
    }
  }
  @Test func aFailedRemovalOfASecretIsReported() throws {
    try withTemporaryDirectory { directory in
      try Files.makeDirectory(directory + "/secrets/ca.key", mode: 0o700)
      let secrets = ServerSecrets(in: directory)
      #expect(throws: SystemError.self) { try secrets.write(nil, as: "ca.key") }
      try secrets.write(nil, as: "ca.crt")
    }
  }
  @Test func unreadableMetadataGivesNoNewIdentity() throws {
    try withTemporaryDirectory { directory in
      try #require(symlink("volume.meta", directory + "/volume.meta") == 0)
      #expect(throws: (any Error).self) { try StorageFleet.files(at: directory).stop() }
      #expect(!Files.exists(directory + "/volume.id"))
    }
  }
}
