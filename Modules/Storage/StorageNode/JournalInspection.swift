import BorealisCore
import BorealisStorageBackend

/// Verifies in steps that the device has the journal that the node has written, as far as a start would read it.
///
/// The value is self-contained, so a read job can perform a step without holding the node's lock.
struct JournalInspection: Sendable {
  private let header: JournalHeader
  private let (live, other): (StorageFile, StorageFile)
  /// The durable end of the journal when the inspection began.
  private let end: JournalPosition
  private let compactionsBegun: UInt64
  /// The frames that have been verified, or nil before the headers have.
  private var verified: JournalPosition?
  private var isLiveDamaged: Bool = false
  /// Whether a start would choose the other file, or could not read its header.
  private var isOtherDamaged: Bool = false
  /// The highest number of a valid frame after `end`.
  private var lastLaterFrame: UInt64?

  /// Begins an inspection; no compaction may be in progress.
  init(_ journal: NodeJournal) {
    (header, live, other) = (journal.header, journal.live, journal.other)
    (end, compactionsBegun) = (journal.end, journal.compactionsBegun)
  }

  /// Whether nothing is left to read, which includes the case that a compaction has replaced the inspected file.
  func isDone(in journal: NodeJournal) -> Bool { verified == end || journal.generation != header.generation }

  /// Returns whether damage was found, allowing for what the node has written since the inspection began.
  func hasFoundDamage(in journal: NodeJournal) -> Bool {
    guard journal.generation == header.generation else { return false }
    if isLiveDamaged || isOtherDamaged && journal.compactionsBegun == compactionsBegun { return true }
    return lastLaterFrame.map { $0 >= journal.framesAttempted } ?? false
  }

  /// Reads the headers, or about `bytes` of frames; an I/O error counts as damage, and any other error is thrown.
  mutating func readNext(bytes: Int, from backend: any StorageBackend) throws(StorageBackendError) {
    do throws(StorageBackendError) {
      if let verified {
        try readFrames(after: verified, bytes: bytes, backend)
      } else {
        try readHeaders(backend)
        try readAfterEnd(backend)
        verified = JournalPosition()
      }
    } catch {
      guard error.code == .inputOutput else { throw error }
      isLiveDamaged = true
    }
  }

  private mutating func readHeaders(_ backend: any StorageBackend) throws(StorageBackendError) {
    isLiveDamaged = try NodeJournal.headerCopies(backend, live) != [header, header]
    isOtherDamaged = try NodeJournal.headerCopies(backend, other).contains { $0?.generation ?? 0 >= header.generation }
  }

  /// Searches the rest of the file, where a misdirected write may have left a frame that a start would accept.
  private mutating func readAfterEnd(_ backend: any StorageBackend) throws(StorageBackendError) {
    let size: UInt64 = try backend.size(of: live).value
    var buffer: [UInt8] = []
    for offset in stride(from: end.offset, to: size, by: 512) {
      let frame = try NodeJournal.frame(backend, live, at: offset, size: size, generation: header.generation, &buffer)
      if let frame { lastLaterFrame = max(lastLaterFrame ?? 0, frame.number) }
    }
  }

  private mutating func readFrames(
    after start: JournalPosition, bytes: Int, _ backend: any StorageBackend
  ) throws(StorageBackendError) {
    var window = ReadWindow(backend, live, start.offset..<end.offset, bytes: bytes)
    var position: JournalPosition = start
    while position.offset < min(end.offset, start.offset + UInt64(bytes)) {
      guard let size = try window.withBytes(at: position.offset, count: 512, JournalFrame.size),
        UInt64(size) <= end.offset - position.offset
      else { return isLiveDamaged = true }
      let isValid: Bool = try window.withBytes(at: position.offset, count: size) { [header] frame in
        guard JournalFrame.check(frame, generation: header.generation)?.number == position.frames else { return false }
        position.advance(past: frame)
        return true
      }
      guard isValid else { return isLiveDamaged = true }
    }
    verified = position
    // After a lost or misdirected write, a frame can be valid and still differ from the one that was written.
    if position.offset == end.offset, position != end { isLiveDamaged = true }
  }
}
