import BorealisFileSystem

/// What a standby cluster knows about its source that the WAL does not carry.
///
/// It is kept in the volume's file `/source-settings`, so that every reader, copy and export has the values of its own
/// time, without the source. The file outlasts the promotion.
struct SourceSettings: Equatable, Sendable {
  /// A server-wide parameter that does not concern the source's machine.
  struct Parameter: Equatable, Sendable {
    /// The `value` of a parameter that may hold a secret.
    static let withheld: String = "(withheld)"

    /// The name in lowercase.
    let name: String
    let value: String
    /// PostgreSQL's default.
    let standard: String
    /// The unit of a number that has none.
    var unit: String = ""
    /// The column `context` of `pg_settings`, which is empty for a parameter that no library has defined.
    var context: String = "user"
    /// The column `vartype` of `pg_settings`.
    var type: String = "string"

    var kind: ParameterKind { ParameterKind(name, context: context) }
    /// Returns whether a text means the same as `value`.
    func equals(_ text: String) -> Bool { normalized(text) == normalized(value) }

    private static let factors: [String: Double] = [
      "b": 1, "kb": 0x1p10, "mb": 0x1p20, "gb": 0x1p30, "tb": 0x1p40, "us": 1, "ms": 1e3, "s": 1e6, "min": 6e7,
      "h": 3.6e9, "d": 8.64e10,
    ]
    private func normalized(_ text: String) -> String {
      let text: String = text.lowercased().filter { $0 != " " && $0 != "\"" }
      if ["on", "true", "yes"].contains(text) { return "1.0" }
      if ["off", "false", "no"].contains(text) { return "0.0" }
      guard let number = Double(text) else { return Self.quantity(text).map { "\($0)" } ?? text }
      return "\(number * (Self.quantity(unit.lowercased()) ?? 1))"
    }
    /// Returns the bytes or microseconds of a text such as `8kb` or `ms`.
    private static func quantity(_ text: String) -> Double? {
      let number: Substring = text.prefix { !$0.isLetter }
      guard let factor = factors[String(text.dropFirst(number.count))] else { return nil }
      return number.isEmpty ? factor : Double(number).map { $0 * factor }
    }
  }

  /// The parameters, sorted by name.
  var parameters: [Parameter] = []
  /// The names of the parameters about its machine that the source has set; their values can contain secrets.
  var machineNames: [String] = []
  /// The replication slots, except for that of the standby cluster.
  var slots: [String] = []
  /// The OID of the database in which `orders` were sampled.
  var database: String = ""
  var orders: [SortOrder] = []
  /// Whether the source may have changed since, because the last attempt to read it has failed.
  var isStale: Bool = false
}

extension SourceSettings {
  private static let (file, nextFile): (FileName, FileName) = ("source-settings", "source-settings.next")

  /// Format 1 is the line `1`, followed by lines whose fields are separated by tabs, and begin with a tag.
  var text: String {
    var lines: [[String]] = [["1"], ["database", database]] + (isStale ? [["stale"]] : [])
    lines += parameters.map { ["parameter", $0.name, $0.value, $0.standard, $0.unit, $0.context, $0.type] }
    lines += machineNames.map { ["machine", $0] } + slots.map { ["slot", $0] }
    lines += orders.map { ["order", $0.locale, $0.encoding, $0.digest, $0.version] }
    return lines.map { $0.map(Self.field).joined(separator: "\t") + "\n" }.joined()
  }
  /// Replaces control characters by spaces, which mean the same in a list such as `search_path`.
  static func field(_ text: String) -> String {
    String(decoding: text.utf8.map { $0 < 32 || $0 == 127 ? 32 : $0 }, as: UTF8.self)
  }
  /// Parses the file, and skips the lines that a later release has added.
  init(text: String) throws(ServerError) {
    guard text.hasPrefix("1\n") else {
      throw ServerError(
        .unusableData, "the volume's file /\(Self.file)", "has an unknown format; use the release that wrote it")
    }
    for line in text.utf8.split(separator: 10) {
      let fields: [String] = line.split(separator: 9, omittingEmptySubsequences: false).map { String(Substring($0)) }
      switch (fields[0], fields.count) {
      case ("database", 2): database = fields[1]
      case ("stale", 1): isStale = true
      case ("parameter", 7):
        parameters.append(
          Parameter(
            name: fields[1], value: fields[2], standard: fields[3], unit: fields[4], context: fields[5], type: fields[6]
          ))
      case ("machine", 2): machineNames.append(fields[1])
      case ("slot", 2): slots.append(fields[1])
      case ("order", 5):
        orders.append(SortOrder(locale: fields[1], encoding: fields[2], digest: fields[3], version: fields[4]))
      default: continue
      }
    }
  }

  /// Returns nil for a database that has never been a standby, or only under release 0.6.0.
  static func read(from files: VolumeFileSystem) throws -> SourceSettings? {
    try files.text(ofRootFile: file).map { try SourceSettings(text: $0) }
  }
  /// Replaces the file atomically and durably.
  func write(to files: VolumeFileSystem) throws(FileSystemError) {
    try files.replaceRootFile(Self.file, with: text, through: Self.nextFile)
  }
}
