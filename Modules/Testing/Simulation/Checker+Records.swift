import BorealisCore
import BorealisWire

/// I3: two records with the same LSN are identical.
///
/// This checker also adds new records to `RecordLedger`, the list of all records that writers have sent.
struct RecordIdentityChecker {
  private var lastBatch: UInt64 = 0

  /// Checks a batch that a writer sends, and calls `fresh` for each new record.
  ///
  /// Consecutive copies of one message, as sent to several members, are checked once.
  mutating func sent(
    _ batch: RecordBatch, messageSum: UInt64, ledger: RecordLedger, _ verdicts: inout ViolationLog,
    fresh: (RecordHeader, inout ViolationLog) -> Void
  ) {
    guard messageSum != lastBatch else { return }
    lastBatch = messageSum
    var found: [(RecordHeader, UInt32)] = []
    do throws(DecodeError) {
      try batch.forEach(verifying: false) { header, bytes in
        found.append((header, UInt32(littleEndian: bytes.loadUnaligned(as: UInt32.self))))
      }
    } catch {
      return verdicts.report(.i3, "a writer sends a malformed batch: \(error)")
    }
    for (header, sum) in found {
      if let known = ledger.insert(header, checksum: sum) {
        verdicts.require(
          known.checksum == sum && known.epoch == header.epoch, .i3,
          "LSN \(header.lsn) was issued by epoch \(known.epoch) and differently by epoch \(header.epoch)")
      } else {
        fresh(header, &verdicts)
      }
    }
  }

  /// Checks that the records that a node sends to a peer match the originals.
  func handedOver(
    _ batch: RecordBatch, by node: NodeID, hasRot: Bool, ledger: RecordLedger, _ verdicts: inout ViolationLog
  ) {
    do throws(DecodeError) {
      try batch.forEach(verifying: true) { header, bytes in
        let sum = UInt32(littleEndian: bytes.loadUnaligned(as: UInt32.self))
        guard let known = ledger.entry(header.lsn) else {
          return verdicts.report(.i3, "\(node) sends record \(header.lsn), which no writer issued")
        }
        verdicts.require(
          known.checksum == sum, .i3, "\(node) sends a record \(header.lsn) that differs from the original")
      }
    } catch {
      verdicts.report(.i3, "\(node) sends a malformed batch: \(error)")
    }
  }
}

/// I4: a void record is never served, nor counted into an SCL.
struct VoidRecordChecker {
  /// Checks the SCL of a node that has the truncation list of `epoch`.
  func counted(
    _ scl: LSN, by node: NodeID, _ group: ProtectionGroupID, holding epoch: VolumeEpoch, ledger: RecordLedger,
    _ verdicts: inout ViolationLog
  ) {
    guard epoch >= ledger.void.epoch, ledger.isVoid(scl) else { return }
    verdicts.report(.i4, "\(node) \(group) counts the void record \(scl) in its SCL (list of epoch \(epoch))")
  }
  /// Checks the records that a node with the truncation list `list` reports to a recovery.
  func listed(_ links: [RecordLink], under list: TruncationList, by node: NodeID, _ verdicts: inout ViolationLog) {
    for link in links where list.isVoid(link.lsn) {
      verdicts.report(.i4, "\(node) reports the void record \(link.lsn) to a recovery (list of epoch \(list.epoch))")
    }
  }
  /// Checks the records that a node with the truncation list of `epoch` sends to a peer.
  func handedOver(
    _ batch: RecordBatch, by node: NodeID, holding epoch: VolumeEpoch, ledger: RecordLedger,
    _ verdicts: inout ViolationLog
  ) {
    guard epoch >= ledger.void.epoch, !ledger.void.ranges.isEmpty else { return }
    // `RecordIdentityChecker` has already reported a malformed batch.
    let headers = (try? batch.headers()) ?? []
    for header in headers where ledger.isVoid(header.lsn) {
      verdicts.report(.i4, "\(node) sends the void record \(header.lsn) (list of epoch \(epoch))")
    }
  }
  /// Checks that `lsn`, the LSN of the last change of a served page, is not void.
  func served(_ lsn: LSN, of page: PageID, by node: NodeID, ledger: RecordLedger, _ verdicts: inout ViolationLog) {
    guard ledger.isVoid(lsn) else { return }
    verdicts.report(.i4, "\(node) serves page \(page) with the void record \(lsn)")
  }
}
