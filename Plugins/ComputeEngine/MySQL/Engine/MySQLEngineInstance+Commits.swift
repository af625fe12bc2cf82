#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisVolumeHost

  // Counts the commits of all clients by their GTIDs. Read-only transactions get no GTID, and are not counted.
  extension MySQLEngineInstance {
    /// Counts the commits since the last health check.
    ///
    /// `row` is the result of the health check's query. Its column 3 is the prefix of the GTIDs that this server
    /// assigns, and column 4 is the set of executed GTIDs.
    func countCommits(_ row: SQLRow, on attachment: Attachment) {
      guard case .writer(let volume) = attachment.database.storage, let source: String = try? row.get(3),
        let position: String = try? row.get(4)
      else { return }
      let (new, statistics) = (Self.lastSequenceNumber(of: source, in: position), volume.statistics)
      state.withLock { state in
        guard state.attachment?.generation == attachment.generation else { return }
        let old = state.own.commits.position
        state.own.commits.add(new - min(new, old.flatMap { UInt64($0) } ?? new), from: old, to: "\(new)", statistics)
      }
    }
    /// Returns the last sequence number of `source` in a set of GTIDs, or 0 if the set has no entry for `source`.
    ///
    /// The result is 42 for MySQL's `UUID:1-42` and for MariaDB's `DOMAIN-SERVER-42`.
    static func lastSequenceNumber(of source: String, in position: String) -> UInt64 {
      let entry = position.utf8.split { $0 == UInt8(ascii: ",") || $0 == UInt8(ascii: "\n") }
        .first { $0.starts(with: source.utf8) }
      let number = entry?.split { $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: ":") }.last
      return number.flatMap { UInt64(String(decoding: $0, as: UTF8.self)) } ?? 0
    }
  }
#endif
