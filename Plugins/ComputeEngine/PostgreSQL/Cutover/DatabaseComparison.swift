import BorealisComputeEngine

/// Compares everything but the rows that decides the results and the rights in two databases; all calls block.
final class DatabaseComparison {
  /// What one server had when it was read.
  private struct Snapshot {
    /// A digest of the row versions in the catalogs, which is much cheaper to read than `definitions`.
    var versions: [String]
    let definitions: Inventory
    let roles: Inventory
    let parameters: DatabaseParameters
  }
  private struct Side {
    let server: CutoverServer
    let definitions: [ObjectKind]
    /// The kinds that `Snapshot.versions` does not cover.
    let roles: [ObjectKind]

    func versions() throws(SQLError) -> [String] {
      let sums: [String] = CatalogScope.catalogs.map { "(SELECT sum(hashtext(xmin::text)) FROM \($0))" }
      return try server.client.texts("SELECT concat_ws(' ', \(sums.joined(separator: ", ")))")
    }
    func readDefinitions() throws(SQLError) -> Inventory {
      try server.client.run("SET quote_all_identifiers = on")
      defer { _ = try? server.client.run("SET quote_all_identifiers = off") }
      return try server.client.inventory(of: definitions)
    }
    /// Reads the versions first, so that they differ later if anything changes while the definitions are read.
    func snapshot() throws(SQLError) -> Snapshot {
      try Snapshot(
        versions: versions(), definitions: readDefinitions(), roles: server.client.inventory(of: roles),
        parameters: DatabaseParameters(of: server.client))
    }
  }
  /// What closing the source changes there.
  private static let closing: [String] = [
    "the connection limit of the database", DatabaseParameters.name(of: "default_transaction_read_only"),
  ]

  private let source: Side
  private let target: Side
  private let administrators: [String]
  /// The snapshots of the source and of the target.
  private var snapshots: [Snapshot]

  /// Reads the catalogs of both databases.
  init(_ source: CutoverServer, _ target: CutoverServer) throws(SQLError) {
    let roles: MovedRoles = try MovedRoles(source: source.client, target: target.client)
    var scope: CatalogScope = CutoverServer.scope
    scope.hasMaintain = min(source.version, target.version) >= 17
    scope.administrators = roles.administrators + ["pg_database_owner", "rdsadmin"]
    var database: ObjectKind = Self.databaseLocale
    database.properties +=
      scope.access("datacl", "'d'", "datdba", isBuiltIn: "true") + [
        ObjectKind.Property("connection limit", "datconnlimit")
      ]
    func side(_ server: CutoverServer, isSource: Bool) -> Side {
      Side(
        server: server, definitions: scope.definitions(version: server.version),
        roles: roles.kinds(isSource: isSource, version: server.version) + [database])
    }
    (self.source, self.target) = (side(source, isSource: true), side(target, isSource: false))
    administrators = roles.administrators
    snapshots = try [self.source.snapshot(), self.target.snapshot()]
  }
  /// The properties of the database that cannot change after its creation.
  static var databaseLocale: ObjectKind {
    // The locale of ICU or of the built-in provider has a different column in each version.
    let locale: String = """
      translate(lower(concat_ws(' and ', datcollate, nullif(datctype, datcollate), to_jsonb(d) ->> 'daticulocale',
        to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticurules')), '-', '')
      """
    return ObjectKind(
      "'the database'::text", from: "pg_database d WHERE datname = current_database()",
      [ObjectKind.Property("locale", locale), ObjectKind.Property("encoding", "pg_encoding_to_char(encoding)")])
  }

  // MARK: Differences between the servers

  func differences() throws(SQLError) -> [ObjectDifference] {
    let (own, other): (Snapshot, Snapshot) = (snapshots[0], snapshots[1])
    var found: [ObjectDifference] = []
    for difference in own.definitions.differences(from: other.definitions) {
      if case .values(let left, let right, .definition) = difference.kind, let meaning = try meaning(of: left),
        try meaning == self.meaning(of: right)
      {
        continue
      }
      found.append(difference)
    }
    return try found + olderExtensions() + own.roles.differences(from: other.roles)
      + own.parameters.differences(from: other.parameters).map(\.difference)
  }
  /// Returns how the target prints a definition, or nil if it is invalid there.
  private func meaning(of definition: String) throws(SQLError) -> [String]? {
    guard !definition.isEmpty else { return nil }
    let client: AdminClient = target.server.client
    try client.run("BEGIN")
    defer { _ = try? client.run("ROLLBACK") }
    do throws(SQLError) { try client.run(definition) } catch {
      guard error.code != .connectionLost, error.isAnswer else { throw error }
      return nil
    }
    return try client.texts(
      """
      SELECT pg_get_ruledef(oid) FROM pg_rewrite WHERE ev_class = to_regclass('\(CatalogScope.probe)')
      UNION ALL SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = pg_my_temp_schema() ORDER BY 1
      """)
  }
  /// Returns the extensions whose version is older on the target.
  ///
  /// A dump creates the newest that a server has.
  private func olderExtensions() throws(SQLError) -> [ObjectDifference] {
    let kind: ObjectKind = ObjectKind(
      "format('the extension %I', extname)", from: "pg_extension", [ObjectKind.Property("version", "extversion")])
    func numbers(_ version: String) -> [Int] { version.split { !$0.isNumber }.compactMap { Int($0) } }
    return try source.server.client.inventory(of: [kind]).differences(from: target.server.client.inventory(of: [kind]))
      .filter {
        guard case .values(let own, let other, _) = $0.kind else { return false }
        return !numbers(own).lexicographicallyPrecedes(numbers(other))
      }
  }
  /// Describes what the comparison cannot see or does not refuse.
  func notes() throws(SQLError) -> [String] {
    let query: String = """
      SELECT rolname::text FROM pg_roles WHERE rolsuper AND \(MovedRoles.isOrdinary("rolname"))
        AND rolname = ANY (\(CatalogScope.array(administrators))) ORDER BY 1
      """
    let kept: [String] = try target.server.client.texts(query)
    var notes: [String] = try source.server.client.texts(query).filter { !kept.contains($0) }.map {
      "the role \($0) is no superuser on the target, so its clients, views and functions have only granted rights"
    }
    if snapshots[0].parameters.effective["shared_preload_libraries"] == nil {
      notes.append("the source's preloaded libraries are not compared, because its user lacks pg_read_all_settings")
    }
    return notes
  }

  // MARK: Changes since the comparison

  /// Describes what has changed on either server since it was read.
  ///
  /// The definitions are only read again after DDL, so a call soon after another is fast.
  func changes() throws(SQLError) -> [String] {
    var found: [String] = []
    for (index, side) in [source, target].enumerated() {
      let (earlier, client): (Snapshot, AdminClient) = (snapshots[index], side.server.client)
      let versions: [String] = try side.versions()
      var names: [String] = []
      if versions != earlier.versions {
        names = try side.readDefinitions().differences(from: earlier.definitions).map(\.name)
        if names.isEmpty { snapshots[index].versions = versions }
      }
      names += try client.inventory(of: side.roles).differences(from: earlier.roles).map(\.name)
      names += try DatabaseParameters(of: client).changes(since: earlier.parameters)
      found += names.filter { index != 0 || !Self.closing.contains($0) }.prefix(20).map {
        "\($0) has changed on \(side.server.title) during the comparison; run the command again"
      }
    }
    return found
  }
}
