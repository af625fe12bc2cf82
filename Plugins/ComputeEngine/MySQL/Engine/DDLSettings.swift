#if MySQL
  /// The settings that can change the result of DDL, and that the binary log does not carry.
  ///
  /// The access library reports them in two status variables; see `mysql_ddl_settings.c`.
  struct DDLSettings: Equatable, Sendable {
    /// What is known about one setting.
    struct Entry: Equatable, Sendable {
      let hash: UInt32
      /// The position in the writer's binary log of the last DDL that had another value, or 0.
      let positionOfOther: UInt64
    }
    /// Asks a writer for the values that its DDL has had.
    static let loggedQuery: String = "SHOW GLOBAL STATUS LIKE 'Borealis\\_guards\\_logged'"
    /// Asks a reader for the values of a new session, which its replication threads also begin with.
    static let sessionQuery: String = "SHOW SESSION STATUS LIKE 'Borealis\\_guards\\_session'"

    /// The entries by name; there are none if the server lacks the library, or has not run any DDL.
    private(set) var entries: [String: Entry] = [:]

    /// Parses the value of a status variable, and ignores what it does not understand.
    init(_ text: String) {
      let words = text.split(separator: " ")
      for index in stride(from: 0, to: words.count - 2, by: 3) {
        guard let hash = UInt32(words[index + 1], radix: 16), let position = UInt64(words[index + 2], radix: 16) else {
          continue
        }
        entries[String(words[index])] = Entry(hash: hash, positionOfOther: position)
      }
    }
    /// Returns the position of the end of a binary log file, such as `binlog.000007`.
    static func position(file: String, bytes: UInt64) -> UInt64? {
      file.split(separator: ".").last.flatMap { UInt64($0) }.map { $0 << 40 | bytes }
    }

    /// Returns the first of `names` for which the writer's DDL after `position` may have had another value than `own`.
    func difference(from own: DDLSettings, after position: UInt64, among names: [String]) -> String? {
      names.first { name in
        guard let entry = entries[name], let ownEntry = own.entries[name] else { return false }
        return entry.hash != ownEntry.hash || entry.positionOfOther > position
      }
    }

    /// The settings that a new full-text index takes from the session.
    static let ofFullText: [String] = [
      "innodb_ft_enable_stopword", "innodb_ft_user_stopword_table", "innodb_ft_server_stopword_table",
    ]
    private static let ofExpressions: [String] = ["div_precision_increment", "block_encryption_mode"]
    private static let ofTables: [String] = [
      "default_storage_engine", "innodb_default_row_format", "innodb_compression_default",
      "innodb_default_encryption_key_id", "mysql56_temporal_format",
    ]
    /// These decide whether a table is rebuilt, which gives its full-text indexes the session's stopwords.
    private static let ofRebuilds: [String] = ["alter_algorithm", "old_alter_table"]
    /// The setting that each event carries, so that the reader's own value does not matter.
    static let loggedMode: String = "sql_mode"
    /// The names of the other settings.
    static let names: [String] =
      ofFullText + ofExpressions + ofTables + ofRebuilds + [
        "default_week_format", "old_mode", "binlog_alter_two_phase",
      ]

    /// Returns the settings that can affect a statement with these lowercase words.
    ///
    /// A session with an unusual setting thus does not stop the readers at all of its DDL.
    static func names(affecting words: [Substring]) -> [String] {
      func has(_ wanted: Substring...) -> Bool { words.contains(where: wanted.contains) }
      if has("alter", "optimize", "repair") || has("create", "drop") && has("index") && !has("table") { return names }
      guard has("create") else { return [] }
      var found = has("fulltext", "like") ? ofFullText : []
      if has("table", "sequence") { found += ofTables }
      // The library reports this setting only for a statement whose table options the server may not have logged.
      if has("table") { found.append(loggedMode) }
      // The rows of `CREATE TABLE … SELECT` follow in the same transaction, and can have generated columns.
      if has("table") && has("as") { found += ofExpressions }
      if has("week") { found.append("default_week_format") }
      // This setting decides what `utf8` means. A name in quotes is not among the words.
      if has("charset", "character", "collate", "using", "_utf8") { found.append("old_mode") }
      return found
    }
  }
#endif
