import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// An in-memory sink for one history, which knows what each object should contain and can simulate a crash.
final class DamagedSink: BackupSink {
  /// The objects, by their names within the history's folder.
  struct State {
    var objects: [String: [UInt8]] = [:]
    /// The bytes with which each object was first written.
    var originals: [String: [UInt8]] = [:]
    /// The time of the damage to each object that has not been written again, even if it has been deleted since.
    var damagedAt: [String: UInt64] = [:]
    /// An object that was written again with other bytes.
    var altered: String?
    /// The number of steps that succeed before all calls fail, or nil if no crash is planned.
    ///
    /// Only calls that are never concurrent count as steps, so that the crash does not depend on the scheduler.
    var stepsLeft: Int?
    var hasCrashed: Bool { stepsLeft ?? 0 < 0 }
  }
  static let history: UInt64 = 1
  private static let folder: String = hexadecimal(history, digits: 16) + "/"
  private static let manifest: [UInt8] =
    HistoryManifest(cluster: "simulated", engine: "none", pageSize: ModelVolume.pageSize).encoded

  let state: Guarded<State> = Guarded(State())

  private func begin(_ name: String, isStep: (String) -> Bool) throws(BackupSinkError) -> String {
    let key = String(decoding: name.utf8.dropFirst(Self.folder.utf8.count), as: UTF8.self)
    let steps = isStep(key) ? 1 : 0
    let hasCrashed = state.withLock { state in
      state.stepsLeft? -= steps
      return state.hasCrashed
    }
    if hasCrashed { throw BackupSinkError(.unavailable, name, "the process has crashed") }
    return key
  }
  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try BackupObject.check(name)
    let key = try begin(name) { !$0.hasPrefix(ArchiveName.damaged) }
    guard state.withLock({ $0.objects[key] ?? bytes }) == bytes else { throw BackupSinkError(.exists, name) }
    store(key, bytes)
  }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    guard name.hasPrefix(Self.folder) else { return Self.manifest }
    let key = try begin(name) { range == nil && $0.hasPrefix("pages/") }
    guard let bytes = state.withLock({ $0.objects[key] }) else { throw BackupSinkError(.notFound, name) }
    guard let range else { return bytes }
    guard range.upperBound <= bytes.count else { throw BackupSinkError(.invalid, name) }
    return Array(bytes[range])
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    let key = try begin(prefix) { _ in false }
    let found = state.withLock { $0.objects }.compactMap { name, bytes in
      name.hasPrefix(key) ? BackupObject(name: Self.folder + name, size: bytes.count) : nil
    }
    return Array(found.sorted { $0.name < $1.name }.drop { $0.name <= after ?? "" }.prefix(limit))
  }
  func delete(_ name: String) async throws(BackupSinkError) { remove(try begin(name) { _ in true }) }

  func store(_ name: String, _ bytes: [UInt8]) {
    state.withLock { state in
      if state.originals[name] == nil { state.originals[name] = bytes }
      if state.originals[name] != bytes { state.altered = name }
      state.objects[name] = bytes
      state.damagedAt[name] = nil
    }
  }
  func remove(_ name: String) { state.withLock { $0.objects[name] = nil } }

  /// Damages an intact object in `folder`, and returns a description, or nil if nothing has changed.
  func damage(in folder: String, now: UInt64, _ chance: inout DeterministicGenerator) -> String? {
    let before = state.withLock { $0 }
    let names = before.objects.keys.filter { $0.hasPrefix(folder) && before.damagedAt[$0] == nil }.sorted()
    guard !names.isEmpty else { return nil }
    let name = names[chance.index(names.count)]
    var bytes = before.objects[name]
    let size = bytes?.count ?? 0
    let offset = chance.index(size)
    let kind: String
    switch chance.below(6) {
    case 0: (bytes, kind) = (nil, "is deleted")
    case 1:
      bytes?.removeLast(size - offset)
      kind = "is truncated to \(offset) bytes"
    case 2:
      for i in offset..<min(size, offset + 1 + chance.index(300)) { bytes?[i] = 0 }
      kind = "has zeros from byte \(offset)"
    default:
      bytes?[offset] ^= 1 << UInt8(chance.below(8))
      kind = "has a flipped bit in byte \(offset)"
    }
    guard bytes != before.objects[name] else { return nil }
    state.withLock { state in
      state.objects[name] = bytes
      state.damagedAt[name] = now
    }
    return "\(name) \(kind)"
  }
}
