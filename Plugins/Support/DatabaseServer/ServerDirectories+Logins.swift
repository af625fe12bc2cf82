import BorealisComputeEngine
import BorealisSystem

// The marker file `ServerSecrets.unsetMark` makes the next writer set passwords before it admits clients. If the file
// is empty, the writer gives the superuser the password that is stored in the cluster's secrets. A backtrack would
// revert passwords along with the data, so before a backtrack, the file is filled with a header and the SQL statements
// that restore the current password hashes.
extension ServerDirectories {
  private static let keptLoginsHeader = "borealis-logins 1\n"

  /// Makes the next writer run `statements` before it admits a client; blocks.
  ///
  /// If `statements` is nil, the writer sets the superuser's stored password instead.
  package func keepLogins(_ statements: String?, of cluster: String) throws(SystemError) {
    let mark = secrets(of: cluster) + "/" + ServerSecrets.unsetMark
    guard let statements else { return try Files.write("", to: mark, mode: 0o600) }
    try folder(of: cluster).write(Self.keptLoginsHeader + statements, to: mark)
  }
  /// Returns the statements that the next writer has to run, if there are any; blocks.
  package func keptLogins(of cluster: String) throws(ServerError) -> String? {
    let text: String?
    do { text = try folder(of: cluster).text(of: secrets(of: cluster) + "/" + ServerSecrets.unsetMark) } catch {
      throw ServerError(error)
    }
    guard let text, text.hasPrefix(Self.keptLoginsHeader) else { return nil }
    return String(text.dropFirst(Self.keptLoginsHeader.count))
  }
}
