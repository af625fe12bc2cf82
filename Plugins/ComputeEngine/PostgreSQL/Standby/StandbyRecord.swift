import BorealisFileSystem

/// The contents of the volume's file `/standby`, which exists while the database is in recovery from an outside server.
///
/// PostgreSQLStandby.md describes the states.
enum StandbyRecord: String, CaseIterable, Sendable {
  case following
  /// A promotion has proved that no commit of the source is missing.
  case promoted
  /// A promotion was requested without that proof.
  case forced

  /// What a starting writer does with the database.
  enum Plan: Equatable {
    /// The database is not a standby's, or does not exist yet.
    case serve
    case copy
    case follow
    /// With `isRewound`, the writer also ends the replication with outside servers.
    case endRecovery(isRewound: Bool)
    case refuse(String)
  }
  /// What a starting writer has found.
  struct Facts {
    var record: StandbyRecord?
    /// Whether the cluster's settings name a source.
    var hasSource: Bool
    var wantsCopy: Bool
    var hasDatabase: Bool
    /// Whether `standby.signal` exists.
    var hasSignal: Bool
    /// Whether the volume is a clone or a restore on which no writer has acted yet.
    var isRewound: Bool
  }

  static func plan(_ facts: Facts) -> Plan {
    guard let record = facts.record else {
      guard facts.hasSource else { return .serve }
      guard facts.hasDatabase else { return .copy }
      return .refuse(
        "has a database that has been a primary; remove \"standbyOf\" from cluster.json, and set its format to 1")
    }
    if facts.hasSource { return facts.hasDatabase && !facts.wantsCopy ? .follow : .copy }
    guard facts.hasDatabase else {
      return .refuse("has only a part of the first copy of a standby cluster; restore or clone a later time")
    }
    guard record != .following || facts.isRewound || !facts.hasSignal else {
      return .refuse(
        "belongs to a standby cluster; start it with --standby-of, and run `borealis promote` to make it a primary")
    }
    return .endRecovery(isRewound: record == .forced && !facts.isRewound)
  }
}

extension StandbyRecord {
  private static let (file, nextFile): (FileName, FileName) = ("standby", "standby.next")

  /// Format 1 is one line with the format and the state, followed by the name of the source's superuser.
  func text(superuser: String) -> String { "1 \(rawValue)\n\(superuser)" }

  static func read(from files: VolumeFileSystem) throws -> (record: StandbyRecord, superuser: String)? {
    guard let text = try files.text(ofRootFile: file) else { return nil }
    guard let record = allCases.first(where: { text.hasPrefix($0.text(superuser: "")) }) else {
      throw ServerError(
        .unusableData, "the volume's file /\(file)", "has an unknown format; use the release that wrote it")
    }
    return (record, String(text.dropFirst(record.text(superuser: "").count)))
  }
  /// Replaces the record atomically and durably.
  func write(superuser: String, to files: VolumeFileSystem) throws(FileSystemError) {
    try files.replaceRootFile(Self.file, with: text(superuser: superuser), through: Self.nextFile)
  }
  static func remove(from files: VolumeFileSystem) throws(FileSystemError) {
    try StandbyMemory.remove(from: files)
    try files.replaceRootFile(file, with: nil, through: nextFile)
  }

  /// Returns the history files among the names in `pg_wal` of whose timelines no WAL has been received.
  ///
  /// A standby fetches such a file even if it cannot follow that timeline, and would then refuse to start.
  static func unfollowedHistories(among names: [String]) -> [String] {
    func timeline(_ name: String) -> UInt32 { UInt32(name.prefix(8), radix: 16) ?? 0 }
    guard let last = names.filter({ $0.count == 24 && $0.allSatisfy(\.isHexDigit) }).map(timeline).max() else {
      return []
    }
    return names.filter { $0.hasSuffix(".history") && timeline($0) > last }
  }
}
