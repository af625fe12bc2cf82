import BorealisBackupSink
import BorealisSystem
import Foundation
import Testing

/// A path that nothing is at yet, and that is removed with this object.
final class Scratch: Sendable {
  let path = FileManager.default.temporaryDirectory.appending(path: "borealis-sink-\(UUID().uuidString)").path
  deinit { Files.removeAll(path) }

  func put(_ bytes: some Sequence<UInt8>, at name: String) throws {
    let file = URL(filePath: path + "/" + name)
    try FileManager.default.createDirectory(at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
    try Data(bytes).write(to: file)
  }

  /// An environment with this home directory, in which the instance metadata service is disabled by default.
  func awsEnvironment(_ variables: [String: String]) -> [String: String] {
    ["HOME": path, "AWS_EC2_METADATA_DISABLED": "true"].merging(variables) { $1 }
  }
}

func filled(_ count: Int, with byte: UInt8 = 7) -> [UInt8] { [UInt8](repeating: byte, count: count) }

/// The error of a call; nil where it succeeds.
func failure(_ call: () async throws -> Any) async -> BackupSinkError? {
  do { _ = try await call() } catch { return error as? BackupSinkError ?? BackupSinkError(.damaged, "", "\(error)") }
  return nil
}

extension BackupSink {
  func names(_ prefix: String = "") async throws -> [String] {
    try await list(prefix, after: nil, limit: 1000).map(\.name)
  }
}

/// A sink in memory of which a test replaces some calls.
struct AlteredSink: BackupSink {
  typealias Base = InMemoryBackupSink
  var base = Base()
  var onWrite: @Sendable (Base, String, [UInt8]) async throws -> Void = { try await $0.write($1, $2) }
  var onRead: @Sendable (Base, String, Range<Int>?) async throws -> [UInt8] = { try await $0.read($1, $2) }
  var onList: @Sendable (Base, String, String?, Int) async throws -> [BackupObject] = {
    try await $0.list($1, after: $2, limit: $3)
  }
  var onDelete: @Sendable (Base, String) async throws -> Void = { try await $0.delete($1) }
  var free: Int64?

  func freeBytes() async -> Int64? { free }
  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try await typed { try await onWrite(base, name, bytes) }
  }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try await typed { try await onRead(base, name, range) }
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    try await typed { try await onList(base, prefix, after, limit) }
  }
  func delete(_ name: String) async throws(BackupSinkError) { try await typed { try await onDelete(base, name) } }

  /// A sink that lists its store only now, and from then on keeps that list current with its own changes.
  static func indexing(_ base: Base) async throws -> AlteredSink {
    let index = Guarded(Set(try await base.names()))
    return AlteredSink(
      base: base,
      onWrite: { base, name, bytes in
        try await base.write(name, bytes)
        index.withLock { _ = $0.insert(name) }
      },
      onList: { base, prefix, after, limit in
        try await base.list(prefix, after: after, limit: limit).filter { one in index.withLock { $0.contains(one.name) }
        }
      },
      onDelete: { base, name in
        try await base.delete(name)
        index.withLock { _ = $0.remove(name) }
      })
  }

  private func typed<Value>(_ call: () async throws -> Value) async throws(BackupSinkError) -> Value {
    do { return try await call() } catch { throw error as? BackupSinkError ?? .cancelled("") }
  }
}
