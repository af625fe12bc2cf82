import BorealisCore
import BorealisStorageBackend
import BorealisWire

extension NodeJournal {
  typealias Frame = (number: UInt64, count: Int, end: Int)

  /// Returns the header of each journal file, or nil for a file without a valid one.
  static func headers(
    _ backend: any StorageBackend
  ) throws(StorageBackendError) -> (a: JournalHeader?, b: JournalHeader?) {
    (try header(backend, .journalA), try header(backend, .journalB))
  }
  private static func header(
    _ backend: any StorageBackend, _ file: StorageFile
  ) throws(StorageBackendError) -> JournalHeader? {
    let copies: [JournalHeader?] = try headerCopies(backend, file)
    return copies[0] ?? copies[1]
  }
  /// Returns the two copies of a file's header, which are in its first two sectors; an invalid one is nil.
  static func headerCopies(
    _ backend: any StorageBackend, _ file: StorageFile
  ) throws(StorageBackendError) -> [JournalHeader?] {
    var bytes: [UInt8] = []
    try backend.append(file, at: 0, count: Int(JournalHeader.framesStart), to: &bytes)
    return bytes.withUnsafeBytes { raw in
      [raw[..<512], raw[512...]].map { try? JournalHeader.decode(UnsafeRawBufferPointer(rebasing: $0)) }
    }
  }

  /// Truncates all files of the backend and creates an empty journal.
  static func format(
    _ backend: any StorageBackend, identity: StoreIdentity, pageSize: Int, chunkSize: Int, incarnation: UInt64
  ) throws(StorageBackendError) -> NodeJournal {
    let header = JournalHeader(
      generation: 1, identity: identity, pageSize: UInt32(pageSize), chunkSize: UInt32(chunkSize),
      incarnation: incarnation)
    for file in StorageFile.allCases { try backend.perform(.truncate(file, to: 0)) }
    for file in StorageFile.allCases { try backend.perform(.sync(file)) }
    try backend.perform(.write(.journalA, at: 0, header.encoded()))
    try backend.perform(.sync(.journalA))
    return NodeJournal(header: header, live: .journalA, hasOldFile: false)
  }

  /// Opens the journal file whose header has the higher generation, and replays it into the journal's state and
  /// `table`.
  ///
  /// The journal alternates between two files: each compaction rewrites it into the other file, with the next
  /// *generation* number. The result is nil if neither file has a valid header.
  static func open(
    _ backend: any StorageBackend, _ headers: (a: JournalHeader?, b: JournalHeader?), table: inout PageTable
  ) throws(StorageBackendError) -> NodeJournal? {
    let isA: Bool
    switch (headers.a, headers.b) {
    case (nil, nil): return nil
    case (.some, nil): isA = true
    case (nil, .some): isA = false
    case (let a?, let b?): isA = a.generation > b.generation
    }
    guard let header = isA ? headers.a : headers.b else { return nil }
    let live: StorageFile = isA ? .journalA : .journalB
    let other: StorageFile = isA ? .journalB : .journalA
    var journal = NodeJournal(header: header, live: live, hasOldFile: try backend.size(of: other).value > 0)
    try journal.replay(backend, table: &table)
    return journal
  }

  private static func damaged(_ file: StorageFile, _ detail: String) -> StorageBackendError {
    StorageBackendError(.inputOutput, operation: "open", file: file, detail: "the journal is damaged: \(detail)")
  }

  /// Applies the frames in order.
  ///
  /// The first invalid frame is treated as a torn write that ends the journal. If a valid later frame follows it, the
  /// journal is corrupt and the node must not start, because it may have lost the promise of a volume epoch.
  private mutating func replay(_ backend: any StorageBackend, table: inout PageTable) throws(StorageBackendError) {
    let size = try backend.size(of: live).value
    var position: JournalPosition = JournalPosition()
    var at: UInt64 { position.offset }
    var number: UInt64 { position.frames }
    var buffer: [UInt8] = []
    while at < size {
      guard let frame = try Self.frame(backend, live, at: at, size: size, generation: generation, &buffer) else {
        break
      }
      guard frame.number == number else { break }
      let entries: Result<[JournalEntry], DecodeError> = buffer.withUnsafeBytes { raw in
        do throws(DecodeError) {
          return .success(try JournalFrame.entries(raw, count: frame.count, end: frame.end))
        } catch {
          return .failure(error)
        }
      }
      switch entries {
      case .success(let entries): for entry in entries { apply(entry, &table) }
      case .failure(let error): throw Self.damaged(live, "frame \(number): \(error)")
      }
      // The first frame of a compacted journal does not show whether pages were removed before.
      if number == 0, generation > 1 { state.forgetAbandonableCopies() }
      position = position.advanced(past: buffer)
    }
    guard number >= compactedFrames else {
      throw Self.damaged(live, "frame \(number) at byte \(at) is invalid, but a compaction has written it")
    }
    resume(at: position)
    table.finishReplay()
    // A frame is written only after the previous frame is durable. A valid frame with a higher number therefore proves
    // that the invalid frame was damaged later, and is not a torn write.
    var probe = at
    while probe < size {
      if let frame = try Self.frame(backend, live, at: probe, size: size, generation: generation, &buffer),
        frame.number > number
      {
        throw Self.damaged(
          live, "frame \(number) at byte \(at) is invalid, but the later frame \(frame.number) is intact")
      }
      probe += 512
    }
  }

  /// Reads the frame at `offset` into `buffer`, or returns nil if there is no valid frame.
  static func frame(
    _ backend: any StorageBackend, _ file: StorageFile, at offset: UInt64, size: UInt64, generation: UInt64,
    _ buffer: inout [UInt8]
  ) throws(StorageBackendError) -> Frame? {
    buffer.removeAll(keepingCapacity: true)
    try backend.append(file, at: offset, count: 512, to: &buffer)
    guard let whole = buffer.withUnsafeBytes({ JournalFrame.size($0) }), UInt64(whole) <= size - offset + 511 else {
      return nil
    }
    if whole > 512 { try backend.append(file, at: offset + 512, count: whole - 512, to: &buffer) }
    return buffer.withUnsafeBytes { JournalFrame.check($0, generation: generation) }
  }

  private mutating func apply(_ entry: JournalEntry, _ table: inout PageTable) {
    switch entry {
    case .fact(let fact): state.apply(fact)
    case .chunkSealed(let chunk): state.seal(chunk)
    case .chunkRetired(let sequence): state.retire(sequence)
    case .lastSealed(let sequence): state.lastSealed = max(state.lastSealed, sequence)
    case .pagesInstalled(let pages): for page in pages { table.install(page) }
    case .slotsFreed(let slots):
      for slot in slots { table.remove(slot) }
      state.forgetAbandonableCopies()
    }
  }
}
