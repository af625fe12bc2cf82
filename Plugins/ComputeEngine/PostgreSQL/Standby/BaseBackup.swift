import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem

/// Receives a base backup of a source, together with the WAL that makes it consistent; all calls block.
struct BaseBackup {
  /// The time without a message after which the source counts as hung.
  private static let silence: Duration = .seconds(300)
  /// The messages that are taken from one stream before the other has its turn; WAL gets more, because it expires.
  private static let (dataMessages, walMessages): (Int, Int) = (16, 64)

  let source: StandbySource
  let target: CopiedDirectory
  /// Throws if the copy must end.
  let check: () throws -> Void
  /// Receives the bytes that have arrived, and the source's estimate of all.
  let onProgress: (_ done: UInt64, _ total: UInt64) -> Void

  func run() throws {
    let admin: SourceSession = try SourceSession.connect(to: source)
    let slot: String? = try holdWAL(on: admin)
    let data: SourceSession = try SourceSession(source, admin.host, isReplication: true)
    try data.send(
      data.version >= 15
        ? "BASE_BACKUP (LABEL 'borealis', PROGRESS, CHECKPOINT 'fast', WAIT false)"
        : "BASE_BACKUP LABEL 'borealis' PROGRESS FAST NOWAIT")
    // The checkpoint of a large server can take any time.
    let start: (position: UInt64, timeline: UInt64) = try position(in: data.nextResult { (try? check()) != nil })
    var wal: WALStream = try WALStream(source, admin, slot: slot, from: start, to: target)
    let spaces: [[String]] = try nextResult(of: data) ?? []
    guard spaces.count == 1 else { throw failure("has a tablespace; move its contents to pg_default, and drop it") }
    _ = try nextResult(of: data)
    try receiveFiles(from: data, total: (spaces[0].last.flatMap { UInt64($0) } ?? 0) << 10, &wal)
    let end: UInt64 = try position(in: nextResult(of: data)).position
    // The source reports pages with a wrong checksum only now.
    while try nextResult(of: data) != nil {}
    var deadline: ContinuousClock.Instant = .now + Self.silence
    while wal.received < end {
      try check()
      if try wal.receive(atMost: Self.walMessages) {
        deadline = .now + Self.silence
      } else {
        SourceSession.wait(for: [wal.session])
      }
      guard .now < deadline else { throw failure("has stopped sending WAL") }
    }
    try target.finish()
  }

  /// Returns the slot that keeps the WAL until it has arrived, or nil if the source cannot create one.
  ///
  /// Unless the cluster has a slot, it is a temporary one, which ends with `admin` even if this process is killed.
  private func holdWAL(on admin: SourceSession) throws(SQLError) -> String? {
    if let slot = source.slot {
      let lost: String = "FROM pg_replication_slots WHERE slot_name = '\(slot)' AND wal_status = 'lost'"
      try admin.rows("SELECT pg_drop_replication_slot(slot_name) \(lost) AND slot_type = 'physical'")
      _ = try admin.ensureSlot(slot)
      return slot
    }
    do {
      return try admin.texts(
        """
        SELECT slot_name FROM pg_create_physical_replication_slot('borealis_copy_' || pg_backend_pid(), true, true)
        """
      ).first
    } catch {
      // The source has no free slot, allows none, or has revoked the function.
      guard error.isAnswer else { throw error }
      return nil
    }
  }

  private func receiveFiles(from data: SourceSession, total: UInt64, _ wal: inout WALStream) throws {
    var (archive, done): (TarReader, UInt64) = (TarReader(), 0)
    var deadline: ContinuousClock.Instant = .now + Self.silence
    while true {
      try check()
      let before: UInt64 = done
      messages: for _ in 0..<Self.dataMessages {
        switch try data.receive() {
        case .none: break messages
        case .end:
          // After an error, the caller's next result has the source's own message.
          if !archive.isBetweenEntries { _ = try nextResult(of: data) }
          guard archive.isBetweenEntries else { throw failure("has sent an incomplete archive") }
          return
        case .data(let message):
          // From version 15 on, the first byte is the type of the message, and only `d` has a part of the archive.
          guard data.version < 15 || message.first == UInt8(ascii: "d") else { continue }
          for part in try archive.read(message.dropFirst(data.version < 15 ? 0 : 1)) { try target.add(part) }
          done += UInt64(message.count)
        }
      }
      let hasWAL: Bool = try wal.receive(atMost: Self.walMessages)
      if done > before {
        deadline = .now + Self.silence
      } else if !hasWAL {
        SourceSession.wait(for: [data, wal.session])
      }
      guard .now < deadline else { throw failure("has stopped sending its files") }
      onProgress(done, max(done, total))
    }
  }

  private func nextResult(of session: SourceSession) throws(SQLError) -> [[String]]? {
    let deadline: ContinuousClock.Instant = .now + Self.silence
    return try session.nextResult { .now < deadline && (try? check()) != nil }
  }
  private func position(in rows: [[String]]?) throws(ServerError) -> (position: UInt64, timeline: UInt64) {
    guard let row = rows?.first, row.count == 2, let position = WALPosition.parse(row[0]), let timeline = UInt64(row[1])
    else { throw failure("has not reported the position of its base backup") }
    return (position, timeline)
  }
  private func failure(_ detail: String) -> ServerError {
    ServerError(.unusableData, "the source \(source.title)", detail)
  }
}

/// Streams the WAL of one timeline into a `CopiedDirectory`.
private struct WALStream {
  /// The size of the type and the three numbers that precede the WAL in a message.
  private static let headerBytes: Int = 25

  let session: SourceSession
  private let target: CopiedDirectory
  private let timeline: UInt64
  /// The source's slot, and a connection for SQL with which it is advanced.
  private let (slot, admin): (String?, SourceSession)
  private(set) var received: UInt64
  private var nextReport: ContinuousClock.Instant = .now

  init(
    _ source: StandbySource, _ admin: SourceSession, slot: String?, from start: (position: UInt64, timeline: UInt64),
    to target: CopiedDirectory
  ) throws {
    session = try SourceSession(source, admin.host, isReplication: true)
    (self.target, timeline, self.slot, self.admin) = (target, start.timeline, slot, admin)
    received = start.position - start.position % WALPosition.segmentBytes
    if timeline > 1, let text = try session.rows("TIMELINE_HISTORY \(timeline)").first?.last {
      try target.writeWAL(
        Array(text.utf8), to: WALPosition.fileName(0, timeline: timeline).prefix(8) + ".history", at: 0)
    }
    try session.send("START_REPLICATION PHYSICAL \(WALPosition.text(received)) TIMELINE \(timeline)")
    let deadline: ContinuousClock.Instant = .now + .seconds(60)
    _ = try session.nextResult { .now < deadline }
  }

  /// Stores the messages that have arrived, and returns whether any had WAL.
  mutating func receive(atMost count: Int) throws -> Bool {
    let before: UInt64 = received
    messages: for _ in 0..<count {
      switch try session.receive() {
      case .none: break messages
      case .end:
        _ = try session.nextResult { false }
        throw SQLError(.connectionLost, "\(session.host) has shut down or changed its timeline")
      case .data(let message): if message.first == UInt8(ascii: "w") { try store(message) }
      }
    }
    if .now >= nextReport { try report() }
    return received > before
  }
  private mutating func store(_ message: [UInt8]) throws {
    guard message.count >= Self.headerBytes, message[1..<9].reduce(0, { $0 << 8 | UInt64($1) }) == received else {
      throw SQLError(.engine, "\(session.host) has sent WAL out of order")
    }
    var rest: ArraySlice<UInt8> = message[Self.headerBytes...]
    while !rest.isEmpty {
      let offset: UInt64 = received % WALPosition.segmentBytes
      let part: ArraySlice<UInt8> = rest.prefix(Int(WALPosition.segmentBytes - offset))
      try target.writeWAL(Array(part), to: WALPosition.fileName(received, timeline: timeline), at: offset)
      (rest, received) = (rest.dropFirst(part.count), received + UInt64(part.count))
    }
  }
  /// Keeps the source from timing out, and lets a slot release the WAL, which no later attempt needs.
  ///
  /// The report has no flush position, so the source never treats this connection as a synchronous standby.
  private mutating func report() throws(SQLError) {
    let numbers: [UInt64] = [received, 0, 0, 0]
    try session.reply([UInt8(ascii: "r")] + numbers.flatMap { withUnsafeBytes(of: $0.bigEndian, Array.init) } + [0])
    nextReport = .now + .seconds(1)
    guard let slot else { return }
    let position: String = WALPosition.text(received - received % WALPosition.segmentBytes)
    try admin.rows(
      """
      SELECT pg_replication_slot_advance(slot_name, '\(position)') FROM pg_replication_slots
      WHERE slot_name = '\(slot)' AND slot_type = 'physical' AND restart_lsn < '\(position)'
        AND coalesce(active_pid, pg_backend_pid()) = pg_backend_pid()
      """)
  }
}
