import Borealis
import BorealisSystem

/// A sink whose objects a test can alter in one step, as a failing disk does.
struct DamageableSink: BackupSink {
  enum Damage: CaseIterable { case flippedBit, truncation, loss }

  let objects = Guarded<[String: [UInt8]]>([:])
  var isReadOnly = false

  /// The sink as a new process sees it.
  var destination: BackupDestination { BackupDestination("test", sink: self) }
  subscript(name: String) -> [UInt8]? {
    get { objects.withLock { $0[name] } }
    nonmutating set { objects.withLock { $0[name] = newValue } }
  }
  func names(_ folder: String) -> [String] { objects.withLock { $0 }.keys.filter { $0.contains(folder) }.sorted() }
  /// Damages an object at `offset`, or in its middle.
  func damage(_ name: String, _ damage: Damage = .flippedBit, at offset: Int? = nil) {
    guard var bytes = self[name], damage != .loss else { return self[name] = nil }
    let offset = offset ?? bytes.count / 2
    if damage == .flippedBit { bytes[offset] ^= 1 } else { bytes.removeSubrange(offset...) }
    self[name] = bytes
  }

  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try BackupObject.check(name)
    guard !isReadOnly else { throw BackupSinkError(.denied, name) }
    guard self[name] ?? bytes == bytes else { throw BackupSinkError(.exists, name) }
    self[name] = bytes
  }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    guard let bytes = self[name] else { throw BackupSinkError(.notFound, name) }
    let range = range ?? bytes.indices
    guard range.upperBound <= bytes.count else { throw BackupSinkError(.invalid, name) }
    return Array(bytes[range])
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    let (all, after) = (objects.withLock { $0 }, after ?? "")
    let names = all.keys.filter { $0.hasPrefix(prefix) && $0 > after }.sorted()
    return names.prefix(limit).map { BackupObject(name: $0, size: all[$0]?.count ?? 0) }
  }
  func delete(_ name: String) async throws(BackupSinkError) {
    guard !isReadOnly else { throw BackupSinkError(.denied, name) }
    self[name] = nil
  }
}
