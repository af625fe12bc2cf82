import BorealisClusterDirectory
import BorealisSystem
import Foundation
import Testing

@testable import BorealisLifecycle

/// A file that cannot be read must not be taken for one that does not exist.
final class UnreadableFileTests {
  private let directory: String = NSTemporaryDirectory() + "/borealis-test-\(UUID().uuidString)"

  init() throws { try Files.makeDirectory(directory, mode: 0o700) }
  deinit { Files.removeAll(directory) }

  /// Creates a link to itself, which not even root can open.
  private func makeUnreadable(_ name: String) throws {
    try FileManager.default.createSymbolicLink(atPath: "\(directory)/\(name)", withDestinationPath: name)
  }

  @Test func anUnreadableDirectoryIsNotLost() throws {
    try makeUnreadable("cluster")
    #expect(ServiceDirectory.mayHaveVolume(in: directory + "/cluster"))
    #expect(!ServiceDirectory.mayHaveVolume(in: directory + "/missing"))
    #expect(!ServiceDirectory.mayHaveVolume(in: directory))
    try Files.makeDirectory(directory + "/zone-a", mode: 0o700)
    #expect(ServiceDirectory.mayHaveVolume(in: directory))
  }

  @Test func anUnreadableFileStaysInTheReplica() throws {
    try makeUnreadable("credentials")
    let previous = ServiceReplica(version: "1", files: ["credentials": "keys", "metrics-token": "deleted"])
    #expect(try Fleet.filesBesideCatalog(in: directory, previous: previous) == ["credentials": "keys"])
    #expect(throws: LifecycleError.self) { try Fleet.filesBesideCatalog(in: self.directory, previous: nil) }
  }

  @Test func anUnreadableIdentityIsAnError() throws {
    #expect(try ServiceIdentity.load(from: directory) == nil)
    try makeUnreadable("service.json")
    #expect(throws: ControlError.self) { try ServiceIdentity.load(from: self.directory) }
    try makeUnreadable("disk.json")
    #expect(throws: ControlError.self) { try MachineDisk.load(from: self.directory) }
  }
}
