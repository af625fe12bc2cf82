import Borealis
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

  @Test func aScrubRewritesADamagedDiskFileButNotADeletedOne() throws {
    let member = MachineIdentity.Member(name: "a", address: "127.0.0.1", zone: "a", isFounder: true)
    let identity = MachineIdentity(service: "rds", own: member, members: [member])
    try Files.write(StoredJSON.encode(identity), to: MachineIdentity.path(in: directory), mode: 0o600)
    let id: String = try MachineDisk.claim(directory, for: identity, folder: directory)
    let fleet = try StorageFleet.inMemory()
    defer { fleet.stop() }
    fleet.require(MachineDisk.requiredFiles(in: directory))
    try Files.write("z", to: directory + "/disk.json", mode: 0o600)
    try fleet.scrubRequiredFiles()
    #expect(try MachineDisk.load(from: directory)?.id == id)
    unlink(directory + "/disk.json")
    #expect(throws: StorageBackendError.self) { try fleet.scrubRequiredFiles() }
    #expect(!Files.exists(directory + "/disk.json"))
  }

  @Test func anUnreadableIdentityIsAnError() throws {
    #expect(try ServiceIdentity.load(from: directory) == nil)
    try makeUnreadable("service.json")
    #expect(throws: ControlError.self) { try ServiceIdentity.load(from: self.directory) }
    try makeUnreadable("disk.json")
    #expect(throws: ControlError.self) { try MachineDisk.load(from: self.directory) }
  }
}
