import BorealisCore

/// Checks that a snapshot of the whole database shows a prefix of the committed transactions.
///
/// A snapshot here is the result of reading all pages at one read point. `DatabaseModel` numbers the transactions, and
/// each page stores the number of the one that last wrote it. The check relies on these numbers, and uses a
/// transaction's LSN only to decide whether it is durable.
struct PrefixChecker {
  /// Checks a snapshot, and returns its last transaction, or nil if it is inconsistent.
  ///
  /// The snapshot must contain the transaction `floor`, because `instance` had already acknowledged or seen that
  /// transaction when the snapshot began. If the same snapshot was read before, `shown` is the result of that earlier
  /// check, and the result must not change.
  func completed(
    _ pages: [[UInt8]], at point: LSN, by instance: PeerID, floor: Int, shown: Int?, durable: LSN, model: DatabaseModel,
    oracle: Oracle, _ verdicts: inout ViolationLog
  ) -> Int? {
    let number: Int
    switch model.judge(pages) {
    case .success(let found): number = found
    case .failure(let fault):
      verdicts.report(.prefix, "\(instance) reads the database at \(point), and it is inconsistent: \(fault)")
      return nil
    }
    let transaction = model.transactions[number]
    let name = "\(instance) at \(point) sees the database after transaction \(number) (\(transaction.lsn))"
    verdicts.require(
      model.contains(floor, in: number), .prefix,
      "\(name), without transaction \(floor) (\(model.transactions[floor].lsn)), which was acknowledged or seen before")
    verdicts.require(shown ?? number == number, .prefix, "\(name), but earlier saw it after transaction \(shown ?? 0)")
    verdicts.require(transaction.lsn <= durable, .prefix, "\(name), but only \(durable) is durable")
    verdicts.require(
      number == 0 || !oracle.transactions[transaction.oracleNumber].isRemoved, .prefix,
      "\(name), which a recovery has discarded")
    model.see(number)
    return number
  }

  /// Checks that a page that the writer has read shows the state after `head`, the writer's latest transaction.
  func readsHead(
    _ page: Int, _ bytes: [UInt8], by instance: PeerID, head: Int, model: DatabaseModel, _ verdicts: inout ViolationLog
  ) {
    guard let fault = model.judge(page, bytes, after: head) else { return }
    verdicts.report(.prefix, "\(instance) reads its head after transaction \(head): \(fault)")
  }

  /// Checks that a recovery kept every transaction that was acknowledged or read.
  ///
  /// `epoch` is the recovery's volume epoch, and `head` is the last transaction that it kept. Only transactions of
  /// lower epochs count, because a writer can finish its recovery after a successor has fenced it, and need not see the
  /// successor's transactions.
  func opened(
    by instance: PeerID, epoch: VolumeEpoch, head: Int, model: DatabaseModel, oracle: Oracle,
    _ verdicts: inout ViolationLog
  ) {
    for (number, transaction) in model.transactions.enumerated() where number > 0 {
      let known = oracle.transactions[transaction.oracleNumber]
      let isAcknowledged = known.isAcknowledged
      guard known.epoch < epoch, isAcknowledged || transaction.isSeen, !model.contains(number, in: head) else {
        continue
      }
      verdicts.report(
        .prefix,
        "\(instance) opens the database after transaction \(head), without transaction \(number) (\(transaction.lsn)),"
          + " which was \(isAcknowledged ? "acknowledged" : "seen")")
    }
  }
}
