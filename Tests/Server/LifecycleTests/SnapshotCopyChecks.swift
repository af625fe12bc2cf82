import Borealis
import BorealisSystem
import Testing

@testable import BorealisLifecycle

/// Copies a snapshot that has the service's key `default` with its key `archive`.
struct SnapshotCopyChecks {
  let service: LifecycleService
  let original: SnapshotRecord

  func run() async throws {
    let copy = try await service.copySnapshot(
      original, to: "copy", in: "eu-north-1", annotations: Annotations(), key: ("archive", Annotations()))
    let location = copy.backup.location
    let first = try await history(of: copy)

    // A crash in the middle leaves objects without a manifest, and a copy that is still being created.
    #expect(!Files.names(in: "\(location)/\(first)/pages").isEmpty)
    Files.removeAll("\(location)/histories/\(first)")
    try await service.change { $0.update(snapshot: copy.id) { ($0.status, $0.history) = (.creating, nil) } }
    let second = try await history(of: copy)
    #expect(Files.names(in: location + "/histories") == [second])
    #expect(Files.names(in: "\(location)/\(first)/pages").isEmpty)
    #expect(await keysThatOpen(original) == ["default"])
    #expect(await keysThatOpen(copy) == ["archive"])

    try await service.deleteSnapshot(copy)
    try await wait { !$0.retainedBackups.contains { $0.cluster == copy.id } }
    #expect(!Files.exists(location))
  }

  private func wait(until condition: (Catalog) throws -> Bool) async throws {
    while try !condition(service.catalog) { try await Task.sleep(for: .milliseconds(20)) }
  }
  private func history(of copy: SnapshotRecord) async throws -> String {
    try await wait { try $0.snapshot(copy.identifier, in: copy.region).status != .creating }
    let current = try service.catalog.snapshot(copy.identifier, in: copy.region)
    try #require(current.status == .available, "\(service.events().suffix(3))")
    return try #require(current.history)
  }
  private func keysThatOpen(_ snapshot: SnapshotRecord) async -> [String] {
    await onThread {
      service.options.keys.filter { _, key in
        (try? ClusterBackup(snapshot.backup, keys: [key], service.supervisor).resolve(.snapshot(snapshot.id))) != nil
      }.keys.sorted()
    }
  }
}
