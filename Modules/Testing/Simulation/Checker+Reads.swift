import BorealisCore
import BorealisWire

/// I9: a segment of group g serves a read at the read point P only if PGMRPL <= P and SCL >= tail(g, P).
///
/// The page that it returns must also match the oracle.
struct SegmentReadChecker {
  /// A read that an instance asked a node for.
  struct Request {
    var instance: PeerID
    var node: NodeID
    var id: UInt64
    var page: PageID
    var readPoint: LSN
    var group: ProtectionGroupID
  }
  private var requests: [Request] = []
  private static let requestsMax = 512

  mutating func asked(_ request: Request) {
    if requests.count >= Self.requestsMax { requests.removeFirst(Self.requestsMax / 2) }
    requests.append(request)
  }
  /// The request that an answer belongs to.
  func request(of instance: PeerID, at node: NodeID, id: UInt64) -> Request? {
    requests.last { $0.id == id && $0.node == node && $0.instance == instance }
  }
  /// Checks a page that a node returns.
  ///
  /// `status` is the segment's status at the time of the response.
  func served(
    _ request: Request, lsn: LSN, image: [UInt8], status: SegmentStatus?, oracle: Oracle, ledger: RecordLedger,
    _ verdicts: inout ViolationLog
  ) {
    let tail = ledger.tail(request.group, at: request.readPoint)
    if let status {
      verdicts.require(
        status.scl >= tail, .i9,
        "\(request.node) serves \(request.page) at \(request.readPoint) with SCL \(status.scl) below the tail \(tail)")
      verdicts.require(
        status.minReadPoint <= request.readPoint, .i9,
        "\(request.node) serves \(request.page) at \(request.readPoint) below its PGMRPL \(status.minReadPoint)")
    }
    verdicts.require(
      lsn <= request.readPoint, .i9,
      "\(request.node) serves \(request.page) at \(request.readPoint) with the later record \(lsn)")
    guard let index = oracle.index(of: request.page) else { return }
    image.withUnsafeBytes { raw in
      verdicts.require(
        oracle.matches(index, at: request.readPoint, raw), .i9,
        "\(request.node) serves \(request.page) at \(request.readPoint) (LSN \(lsn)) incorrectly: "
          + oracle.explain(index, raw, expected: request.readPoint))
    }
  }
}

extension SegmentReadChecker {
  /// Checks that a node applied a bounded number of records to read one page at a recent read point (I19).
  ///
  /// The bound holds only after the node has had time to store recent page versions in the background.
  func worked(_ node: NodeID, records: UInt64, changesPerVersion: Int, _ verdicts: inout ViolationLog) {
    verdicts.require(
      records <= UInt64(4 * changesPerVersion), .i19,
      "\(node) applies \(records) records to read one page; it should store a version every \(changesPerVersion) records"
    )
  }
}

/// I10: the page versions at an open read point remain available and never change.
struct ReadPointChecker {
  /// Reports that a page version at an open read point was removed.
  func tooOld(_ page: PageID, at point: LSN, by instance: PeerID, _ verdicts: inout ViolationLog) {
    verdicts.report(.i10, "\(instance) holds read point \(point) but the version of page \(page) was removed")
  }
  /// Checks the result of a read at an open read point.
  func completed(
    _ page: Int, at point: LSN, by instance: PeerID, _ bytes: [UInt8], oracle: Oracle, _ verdicts: inout ViolationLog
  ) {
    bytes.withUnsafeBytes { raw in
      verdicts.require(
        oracle.matches(page, at: point, raw), .i10,
        "\(instance) holds read point \(point) and reads page \(oracle.page(page)) incorrectly: "
          + oracle.explain(page, raw, expected: point))
    }
  }
}

/// I11: a page leaves the writer's cache only when its changes are durable.
///
/// A read at the head, which is the writer's latest state, therefore includes all of that writer's changes.
struct HeadReadChecker {
  /// Checks a read at the head of the writer of `epoch`, whose recovery ended at the VDL `base`.
  func completed(
    _ page: Int, base: LSN, epoch: VolumeEpoch, _ bytes: UnsafeRawBufferPointer, how: String, oracle: Oracle,
    _ verdicts: inout ViolationLog
  ) {
    completed(
      page, base: base, epoch: epoch, taken: oracle.transactions.count, bytes, how: how, oracle: oracle, &verdicts)
  }
  /// Checks an asynchronous read at the head that began when the oracle had `taken` mini-transactions.
  func completed(
    _ page: Int, base: LSN, epoch: VolumeEpoch, taken: Int, _ bytes: UnsafeRawBufferPointer, how: String,
    oracle: Oracle, _ verdicts: inout ViolationLog
  ) {
    verdicts.require(
      oracle.matchesHead(page, base: base, epoch: epoch, taken: taken, bytes), .i11,
      "the writer of epoch \(epoch) reads page \(oracle.page(page)) at its head (\(how)) incorrectly: "
        + oracle.explain(page, bytes, expected: .max))
  }
}

/// I8: a reader shows whole mini-transactions at or below VDL only.
struct ReaderViewChecker {
  /// Checks that a reader's position is at most `durable`, the highest VDL of any writer.
  func applied(_ vdl: LSN, by reader: PeerID, durable: LSN, ledger: RecordLedger, _ verdicts: inout ViolationLog) {
    verdicts.require(vdl <= durable, .i8, "reader \(reader) exposes \(vdl), but VDL is \(durable)")
  }
  /// Checks a page that a reader returns at `point`.
  func shows(
    _ page: Int, lsn: LSN, at point: LSN, by reader: PeerID, how: String, _ bytes: UnsafeRawBufferPointer,
    oracle: Oracle, _ verdicts: inout ViolationLog
  ) {
    verdicts.require(
      lsn <= point, .i8, "reader \(reader) returns page \(oracle.page(page)) with LSN \(lsn) at \(point) (\(how))")
    verdicts.require(
      oracle.matches(page, at: point, bytes), .i8,
      "reader \(reader) returns page \(oracle.page(page)) at \(point) (\(how)) incorrectly: "
        + oracle.explain(page, bytes, expected: point))
  }
  /// Checks that a reader's page matches the oracle at some LSN in `low...high`.
  func shows(
    _ page: Int, lsn: LSN, from low: LSN, through high: LSN, by reader: PeerID, _ bytes: UnsafeRawBufferPointer,
    oracle: Oracle, _ verdicts: inout ViolationLog
  ) {
    verdicts.require(
      lsn <= high, .i8, "reader \(reader) returns page \(oracle.page(page)) with LSN \(lsn) at \(high) (read)")
    verdicts.require(
      oracle.matches(page, from: low, through: high, bytes), .i8,
      "reader \(reader) returns page \(oracle.page(page)) at \(low)...\(high) (read) incorrectly: "
        + oracle.explain(page, bytes, expected: high))
  }
}
