/// Collects the errors of the subscriptions' workers from a server's log, because no view has their text.
///
/// The log names a subscription without its database, so subscriptions of the same name share an entry.
struct WorkerLog: Sendable {
  struct Entry: Equatable, Sendable {
    /// The last error, or nil if its text could contain the values of a row.
    var error: String?
    /// The number of errors of the workers that copy tables.
    var copyErrors: Int = 0
    /// Whether the option `disable_on_error` has disabled the subscription.
    var isDisabledByError: Bool = false
  }
  /// Parts of the errors that name only objects and servers, and may therefore appear in unencrypted events.
  private static let quotable: [String] = [
    "could not connect to the publisher", "could not start WAL streaming", "could not receive data from WAL stream",
    "could not create replication slot", "could not find free replication state slot",
    "terminating logical replication worker", "duplicate key value violates", "conflict detected on relation",
    "logical replication target relation", "permission denied for", "null value in column", "new row for relation",
  ]
  private static let errorLengthMax: Int = 300

  /// The entries by the name of the subscription.
  var entries: [String: Entry] = [:]
  private var workers: [Int: (subscription: String, copies: Bool)] = [:]
  private var ended: [Int] = []

  /// Reads a line such as "2026-12-19 17:00:00.123 UTC [4711] logical replication worker ERROR:  …".
  mutating func note(_ line: String) {
    // A client cannot forge the prefix, because a line that continues another begins with a tab.
    guard !line.hasPrefix("\t"), let open = line.firstIndex(of: "["), let close = line.firstIndex(of: "]"),
      open < close, line[close...].hasPrefix("] logical replication "), let colon = line.firstRange(of: ":  "),
      let pid = Int(line[open..<close].dropFirst())
    else { return }
    let (head, text): (Substring, Substring) = (line[..<colon.lowerBound], line[colon.upperBound...])
    if head.hasSuffix(" LOG"), text.hasSuffix(" has started"), let start = text.firstRange(of: "subscription \"") {
      let rest: Substring = text[start.upperBound...]
      let table: Range<Substring.Index>? = rest.firstRange(of: "\", table \"")
      workers[pid] = (String(rest[..<(table?.lowerBound ?? rest.lastIndex(of: "\"") ?? rest.endIndex)]), table != nil)
    } else if head.hasSuffix(" ERROR"), let worker = workers[pid] {
      let isQuotable: Bool = Self.quotable.contains { text.hasPrefix($0) || text.contains("\" \($0)") }
      entries[worker.subscription, default: Entry()].error =
        isQuotable ? String(text.prefix(Self.errorLengthMax)) : nil
      if worker.copies { entries[worker.subscription]?.copyErrors += 1 }
    } else if head.hasSuffix(" LOG"), text.hasSuffix("disabled because of an error"), let worker = workers[pid] {
      entries[worker.subscription, default: Entry()].isDisabledByError = true
    }
  }
  /// Forgets the workers for which `isRunning` has returned false in this call and in the previous one.
  ///
  /// The delay leaves time to read the last lines of a worker.
  mutating func forgetWorkers(unless isRunning: (Int) -> Bool) {
    for pid in ended where !isRunning(pid) { workers[pid] = nil }
    ended = workers.keys.filter { !isRunning($0) }
  }
}
