#if MySQL
  /// Recognizes a transaction of an external MariaDB source that changes nothing but the tables `mysql.rds_*`.
  ///
  /// Such a transaction is skipped when it fails. A filter is no option, because MariaDB ignores `ALTER SEQUENCE` from
  /// the moment at which any table filter is set until it restarts.
  enum RDSTransaction {
    /// A row of `SHOW RELAYLOG EVENTS`.
    struct Event {
      let type: String
      let info: String
    }

    /// Returns whether `events` have the whole transaction that follows the GTID `applied`, and it is one of RDS.
    ///
    /// The result is false for a position with several domains, in which the server cannot skip.
    static func isNext(in events: [Event], after applied: String) -> Bool {
      let parts: [Substring] = applied.split(separator: "-")
      guard parts.count == 3, let number = UInt64(parts[2]) else { return false }
      // The events may begin with transactions that have been applied.
      let numbers: [UInt64?] = events.map { event in
        guard event.type == "Gtid" else { return nil }
        let match = event.info.firstMatch(of: #/GTID (\d+)-\d+-(\d+)/#)
        return match.flatMap { $0.1 == parts[0] ? UInt64($0.2) : nil } ?? .max
      }
      guard let start = numbers.firstIndex(where: { $0 ?? 0 > number }), numbers[start] == number + 1 else {
        return false
      }
      var hasChange: Bool = false
      for event in events[(start + 1)...] {
        switch event.type {
        case "Gtid": return false
        case "Xid": return hasChange
        case "Table_map":
          guard event.info.contains(#/^table_id: \d+ \(mysql\.rds_/#) else { return false }
          hasChange = true
        case "Query" where event.info == "COMMIT": return hasChange
        case "Query", "Query_compressed", "Execute_load_query":
          guard changesTableOfRDS(event.info) else { return false }
          // DDL has neither a `BEGIN` nor an end.
          if !events[start].info.hasPrefix("BEGIN") { return true }
          hasChange = true
        default: break
        }
      }
      return false
    }
    private static func changesTableOfRDS(_ statement: String) -> Bool {
      let pattern = #/(?:use (\w+); )?\s*(?:insert|replace|update|delete|create|alter|drop|truncate)\s+/#
      let text: String = statement.lowercased().replacing("`", with: "")
      guard let verb = text.prefixMatch(of: pattern) else { return false }
      let rest: Substring = text[verb.range.upperBound...]
      guard
        let name = rest.prefixMatch(
          of: #/(?:(?:ignore|into|from|table|if|not|exists)\s+)*(mysql\.)?rds_\w+(?:[\s(]|$)/#)
      else { return false }
      return name.1 != nil || verb.1 == "mysql"
    }
  }
#endif
