/// The parent process's record of the transactions that each client of the SQL crash harness has begun and committed.
///
/// A client's transactions are sequential, so at most one is *in doubt*, which means begun but not acknowledged. The
/// methods return a message if their arguments contradict this record, and otherwise nil.
struct SQLCrashHistory {
  private struct Client {
    /// The number of the client's last transaction that must be durable.
    var settled: Int64 = 0
    /// The checksum of the client's transactions up to and including `settled`.
    var weight: Int64 = 0
    /// The next transaction, if it has begun.
    var begun: SQLCrashTransaction?
  }
  private var clients: [Client]
  /// The number of acknowledged transactions.
  private(set) var acknowledged = 0
  /// The number of in-doubt transactions that were present after a crash.
  private(set) var foundInDoubt = 0
  /// The number of in-doubt transactions that were absent after a crash.
  private(set) var goneInDoubt = 0

  init(clients: Int) { self.clients = Array(repeating: Client(), count: clients) }

  /// Records the start of a transaction, which may be a retry.
  mutating func begins(_ transaction: SQLCrashTransaction) -> String? {
    let expected = clients[transaction.client].settled + 1
    guard transaction.number == expected else {
      return "client \(transaction.client) begins transaction \(transaction.number), not \(expected)"
    }
    clients[transaction.client].begun = transaction
    return nil
  }
  /// Records that a transaction was acknowledged or was visible to a query, after which it must never be lost.
  mutating func acknowledges(client: Int, number: Int64) -> String? {
    guard clients[client].settled < number else { return nil }
    guard let begun = clients[client].begun, begun.number == number else {
      return "transaction \(number) of client \(client) is visible but was never started"
    }
    settle(client, begun)
    acknowledged += 1
    return nil
  }
  /// Checks the last transaction and the history checksum that were recovered for a client after a crash.
  mutating func finds(client: Int, number: Int64, weight: Int64) -> String? {
    defer { clients[client].begun = nil }
    let known = clients[client]
    if number == known.settled {
      if known.begun != nil { goneInDoubt += 1 }
    } else if let begun = known.begun, number == begun.number {
      settle(client, begun)
      foundInDoubt += 1
    } else if number < known.settled {
      return "client \(client): its last transaction is \(number), but \(known.settled) was acknowledged"
    } else {
      return "client \(client): transaction \(number) is present, but \(known.settled) was the last one started"
    }
    guard weight == clients[client].weight else {
      return "client \(client): its transactions up to \(number) differ from those that it ran"
    }
    return nil
  }
  private mutating func settle(_ client: Int, _ transaction: SQLCrashTransaction) {
    clients[client].settled = transaction.number
    clients[client].weight += transaction.weight
    clients[client].begun = nil
  }
}
