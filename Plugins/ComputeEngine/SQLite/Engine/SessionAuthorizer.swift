import CBorealisSQLite

/// The authorizer callback of a session, to which SQLite reports the actions of each statement that it compiles.
final class SessionAuthorizer {
  /// Whether statements that reach beyond the volume are denied.
  var isConfined = false
  /// Called for a statement that may change a setting, the attached databases or the temporary database.
  var onSessionChange: (() -> Void)?

  private static let globalPragmas = [
    "temp_store_directory", "data_store_directory", "hard_heap_limit", "soft_heap_limit",
  ]
  /// The pragmas whose argument selects what they report.
  private static let reportingPragmas = [
    "table_info", "table_xinfo", "table_list", "index_info", "index_xinfo", "index_list", "foreign_key_list",
  ]

  /// Installs the callback on a connection, which must not outlive this object, and returns SQLite's result code.
  func install(on handle: OpaquePointer) -> Int32 {
    sqlite3_set_authorizer(
      handle,
      { context, action, first, second, database, _ in
        guard let context else { return SQLITE_DENY }
        let authorizer = Unmanaged<SessionAuthorizer>.fromOpaque(context).takeUnretainedValue()
        if authorizer.isConfined, SessionAuthorizer.leavesVolume(action, first) { return SQLITE_DENY }
        if SessionAuthorizer.changesSession(action, first, second, database) { authorizer.onSessionChange?() }
        return SQLITE_OK
      }, Unmanaged.passUnretained(self).toOpaque())
  }

  private static func leavesVolume(_ action: Int32, _ name: UnsafePointer<CChar>?) -> Bool {
    guard action == SQLITE_ATTACH || action == SQLITE_PRAGMA else { return false }
    // SQLite passes no file name for an ATTACH that computes the name, so that statement cannot be checked.
    guard let name else { return true }
    // A plain name is a file on the volume, but a URI can select another VFS. This check also covers VACUUM INTO,
    // which attaches its target file.
    if action == SQLITE_ATTACH { return sqlite3_strnicmp(name, "file:", 5) == 0 }
    return globalPragmas.contains(String(cString: name).lowercased())
  }
  private static func changesSession(
    _ action: Int32, _ name: UnsafePointer<CChar>?, _ argument: UnsafePointer<CChar>?, _ database: UnsafePointer<CChar>?
  ) -> Bool {
    switch action {
    case SQLITE_ATTACH, SQLITE_DETACH: true
    case SQLITE_PRAGMA: argument != nil && !reportingPragmas.contains { sqlite3_stricmp(name, $0) == 0 }
    // Creating or dropping a temporary object is also reported as a change of the temporary schema table.
    case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE: sqlite3_stricmp(database, "temp") == 0
    default: false
    }
  }
}
