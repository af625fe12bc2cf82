import BorealisCore
import BorealisStorageBackend

/// The files of a node as its process sees them: a `SimulatedDisk` with damaged sectors and failed syncs.
///
/// Damage covers the stored bytes until the node overwrites it or starts with it, so that it can be withdrawn. The
/// unchecked `Sendable` conformance is safe because a simulation has one thread.
final class SimulatedDevice: StorageBackend, @unchecked Sendable {
  static let sectorSize: UInt64 = 512
  /// The number of writes that `recentWrites` holds, and the size of the largest.
  private static let remembered: (writes: Int, bytes: Int) = (24, 64 << 10)

  struct Sector: Hashable {
    let file: StorageFile
    let number: UInt64
    var range: Range<UInt64> { (number * sectorSize)..<((number + 1) * sectorSize) }
  }
  enum Damage: Equatable {
    /// Reads fail until the sector is written.
    case unreadable
    /// Reads return these bytes.
    case bytes([UInt8])
    /// The wrong bytes are stored, and cannot be withdrawn.
    case stored
  }
  /// The contents of the sectors of a write before and after it.
  typealias Write = [(sector: Sector, before: [UInt8], after: [UInt8])]
  /// A copy of all files.
  struct Snapshot {
    fileprivate let files: [[UInt8]]
    fileprivate let damage: [Sector: Damage]
  }

  private let backend: FaultyStorageBackend<SimulatedMedium>
  /// The damaged sectors; nothing may depend on their order.
  private(set) var damage: [Sector: Damage] = [:]
  /// The number of calls that have failed for another reason than damage.
  private(set) var transientFailures: Int = 0
  /// The latest writes, the oldest first, or nil if they are not recorded.
  var recentWrites: [Write]?
  /// Whether a file rejects changes from a failed sync until it is opened again, as in `FileStorageBackend`.
  ///
  /// Otherwise the data of that sync is merely not durable until it is written again, which the contract also allows.
  var rejectsChangesAfterFailedSync: Bool = true
  private var failedSyncs: [StorageFile] = []
  /// The failure of a sync of the log that took effect when it began, until that sync completes.
  var pendingLogFailure: StorageBackendError?

  init(_ backend: FaultyStorageBackend<SimulatedMedium>) { self.backend = backend }

  // MARK: StorageBackend

  var freeBytes: ByteCount? { backend.freeBytes }
  func findLoss() -> StorageBackendError? { backend.findLoss() }
  func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount { try backend.size(of: file) }
  func close() { backend.close() }

  func read(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer)
    throws(StorageBackendError)
  {
    do throws(StorageBackendError) { try backend.read(file, at: offset, into: buffer) } catch {
      transientFailures += 1
      throw error
    }
    let range: Range<UInt64> = offset..<(offset + UInt64(buffer.count))
    for (sector, kind) in damage where sector.file == file && sector.range.overlaps(range) {
      if kind == .unreadable {
        throw StorageBackendError(.inputOutput, operation: "read", file: file, detail: "a sector is unreadable")
      }
      guard case .bytes(let bytes) = kind else { continue }
      for at in sector.range.clamped(to: range) { buffer[Int(at - offset)] = bytes[Int(at % Self.sectorSize)] }
    }
  }
  func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError) {
    let range: Range<UInt64> = offset..<(offset + UInt64(bytes.count))
    let sectors: [Sector] =
      recentWrites != nil && bytes.count <= Self.remembered.bytes ? Self.sectors(range, of: file) : []
    let before: [[UInt8]] = sectors.map(contents)
    try change(file) { () throws(StorageBackendError) in try backend.write(file, at: offset, bytes) }
    overwrite(range, of: file) { bytes[Int($0 - offset)] }
    guard !sectors.isEmpty else { return }
    if recentWrites?.count == Self.remembered.writes { recentWrites?.removeFirst() }
    recentWrites?.append(zip(sectors, before).map { ($0, $1, contents(of: $0)) })
  }
  func sync(_ file: StorageFile) throws(StorageBackendError) {
    if file == .log, let failure = pendingLogFailure.take() { throw failure }
    do throws(StorageBackendError) {
      try change(file) { () throws(StorageBackendError) in try backend.sync(file) }
    } catch {
      if error.code == .inputOutput, !failedSyncs.contains(file) { failedSyncs.append(file) }
      throw error
    }
  }
  func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
    try change(file) { () throws(StorageBackendError) in try backend.reserve(file, upTo: size) }
  }
  func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    try change(file) { () throws(StorageBackendError) in try backend.release(file, from: offset, length: length) }
    overwrite(offset..<(offset + min(length.value, .max - offset)), of: file) { _ in 0 }
  }
  func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
    try change(file) { () throws(StorageBackendError) in try backend.truncate(file, to: size) }
    overwrite(size.value..<UInt64.max, of: file) { _ in 0 }
  }

  private func change(_ file: StorageFile, _ body: () throws(StorageBackendError) -> Void) throws(StorageBackendError) {
    do throws(StorageBackendError) {
      if rejectsChangesAfterFailedSync, failedSyncs.contains(file) {
        throw StorageBackendError(.inputOutput, operation: "write", file: file, detail: "an earlier sync has failed")
      }
      try body()
    } catch {
      transientFailures += 1
      guard error.code == .injected else { throw error }
      throw StorageBackendError(.inputOutput, operation: "write", file: file, detail: "the write is incomplete")
    }
  }
  /// Ends the damage of the bytes in `range`; the other bytes of an unreadable sector become zeros.
  private func overwrite(_ range: Range<UInt64>, of file: StorageFile, with byte: (UInt64) -> UInt8) {
    for (sector, kind) in damage where sector.file == file && sector.range.overlaps(range) {
      let covered: Range<UInt64> = sector.range.clamped(to: range)
      if covered == sector.range {
        damage[sector] = nil
      } else if kind != .stored {
        var bytes: [UInt8] = contents(of: sector)
        for at in covered { bytes[Int(at % Self.sectorSize)] = byte(at) }
        damage[sector] = .bytes(bytes)
      }
    }
  }

  /// Drops the cached data of failed syncs, as a process does when it opens the files.
  func dropCache(using chance: inout DeterministicGenerator) {
    guard !failedSyncs.isEmpty else { return }
    (failedSyncs, pendingLogFailure) = ([], nil)
    let kind: StorageCrash = chance.chance(1, in: 2) ? .keepAll : .random
    backend.crash(using: &chance, kind)
  }

  // MARK: Damage

  static func sectors(_ range: Range<UInt64>, of file: StorageFile) -> [Sector] {
    guard !range.isEmpty else { return [] }
    return (range.lowerBound / sectorSize...(range.upperBound - 1) / sectorSize).map { Sector(file: file, number: $0) }
  }
  func length(of file: StorageFile) -> UInt64 { (try? backend.base.size(of: file).value) ?? 0 }

  /// Returns the bytes that a read of a sector returns, or zeros if it is unreadable.
  func contents(of sector: Sector) -> [UInt8] {
    switch damage[sector] {
    case .unreadable: [UInt8](repeating: 0, count: Int(Self.sectorSize))
    case .bytes(let bytes): bytes
    case .stored, nil: stored(sector.range, of: sector.file)
    }
  }
  /// Returns the bytes in a range without the damage that covers them.
  func stored(_ range: Range<UInt64>, of file: StorageFile) -> [UInt8] {
    var bytes: [UInt8] = [UInt8](repeating: 0, count: range.count)
    bytes.withUnsafeMutableBytes { raw in
      guard (try? backend.base.read(file, at: range.lowerBound, into: raw)) != nil else {
        preconditionFailure("the memory of a simulated disk is never closed")
      }
    }
    return bytes
  }
  /// Damages a sector, unless it is beyond the end of its file.
  func inflict(_ kind: Damage, on sector: Sector) {
    guard sector.range.lowerBound < length(of: sector.file), kind != .bytes(contents(of: sector)) else { return }
    damage[sector] = kind
  }
  /// Stores the wrong bytes after a node has started with them, because its later writes build on what it has read.
  func settleDamage() {
    for case (let sector, .bytes(let bytes)) in damage {
      let count: Int = sector.range.clamped(to: 0..<length(of: sector.file)).count
      store(.write(sector.file, at: sector.range.lowerBound, Array(bytes.prefix(count))))
      damage[sector] = .stored
    }
  }
  /// Ends the damage that no start has accepted.
  func withdrawDamage() { damage = damage.filter { $0.value == .stored } }

  // MARK: Copies

  /// Returns what a process would find after `kill -9`.
  func snapshot() -> Snapshot {
    Snapshot(files: StorageFile.allCases.map { stored(0..<length(of: $0), of: $0) }, damage: damage)
  }
  /// Replaces the files, which must be closed, with an older copy.
  func restore(_ snapshot: Snapshot) throws(StorageBackendError) {
    try backend.reopen()
    defer { backend.close() }
    for (file, bytes) in zip(StorageFile.allCases, snapshot.files) {
      for step in [.truncate(file, to: 0), .write(file, at: 0, bytes), .sync(file)] as [StorageOperation] {
        try backend.perform(step)
      }
    }
    damage = snapshot.damage
  }
  private func store(_ operation: StorageOperation) {
    guard (try? backend.base.perform(operation)) != nil else {
      preconditionFailure("the memory of a simulated disk is never closed or full")
    }
  }
}
