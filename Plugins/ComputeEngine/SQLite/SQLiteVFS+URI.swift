import BorealisSystem
import CBorealisSQLite

// Support for programs that can select a VFS only through a URI.
extension SQLiteVFS {
  /// Returns the URI that opens a database through this VFS, such as `file:/orders.db?vfs=borealis-1`.
  ///
  /// The caller must pass `SQLITE_OPEN_URI` unless `readsURIs` is true.
  public func uri(_ path: String) -> String {
    var text = "file:" + (path.hasPrefix("/") ? "" : "/")
    for byte in path.utf8 {
      switch byte {
      // Letters, digits and -._~/ stand for themselves.
      case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x2F, 0x5F, 0x7E:
        text.unicodeScalars.append(Unicode.Scalar(byte))
      default:
        text += "%" + [byte].uppercaseHexDigits
      }
    }
    return text + "?vfs=" + name
  }

  /// Whether this process's SQLite library accepts URIs without `SQLITE_OPEN_URI`.
  ///
  /// Debian's library does. Creating a `SQLiteVFS` enables URIs in other libraries too, but only if nothing in the
  /// process has used SQLite before.
  package static let readsURIs: Bool = {
    var handle: OpaquePointer?
    // With URI support, this opens a database in memory. Without it, the text is the path of a file that does not
    // exist, so the call fails.
    let code = sqlite3_open_v2("file:/borealis.probe/none?mode=memory", &handle, SQLITE_OPEN_READWRITE, nil)
    sqlite3_close_v2(handle)
    return code == SQLITE_OK
  }()
}
