import BorealisSystem

/// The part of a session that moves with its client, as the server has reported it.
///
/// Plugins/AccessLibrary/Sessions.md describes the reports.
struct SessionState {
  /// The name and the value with which a startup message asks for reports; a server without the library ignores them.
  static let startupParameter = ["borealis.proxy", "1"].map { Array($0.utf8) }
  /// The type of the reports and of the message that changes the client.
  static let messageType: Unicode.Scalar = "b"
  /// The query that makes the server read the message that changes the client.
  static let changeQuery = "-- borealis: next client"

  var settings: [UInt8] = []
  var sequences: [UInt8] = []

  /// Returns the SQL that applies the settings to a new session of a server that sends no reports.
  func query(applicationName: [UInt8]) -> String {
    let texts = settings.split(separator: 0, omittingEmptySubsequences: false)
    var pairs = [(Array("application_name".utf8), applicationName)]
    for index in stride(from: 1, to: texts.count, by: 2) {
      let (kind, name) = (texts[index - 1].first, texts[index - 1].dropFirst())
      if kind == UInt8(ascii: "s") || kind == UInt8(ascii: "c") { pairs.append((Array(name), Array(texts[index]))) }
    }
    let calls = pairs.map { "pg_catalog.set_config(\(Self.literal($0)), \(Self.literal($1)), false)" }
    return "SELECT " + calls.joined(separator: ", ")
  }
  private static func literal(_ text: [UInt8]) -> String {
    "pg_catalog.convert_from(pg_catalog.decode('\(text.hexDigits)', 'hex'), pg_catalog.getdatabaseencoding())"
  }
}
