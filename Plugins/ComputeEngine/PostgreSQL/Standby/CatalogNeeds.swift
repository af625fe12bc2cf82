import BorealisComputeEngine
import BorealisSystem

/// Finds what the catalogs of a database need from outside its data directory; all calls block.
///
/// It examines the source before a copy, and the standby's own server before a promotion.
struct CatalogNeeds {
  /// The parameters of roles, databases and functions whose values name a file of the installation or of the system.
  private static let settingQuery: String = """
    SELECT DISTINCT owner, lower(split_part(setting, '=', 1)), substr(setting, strpos(setting, '=') + 1) FROM (
      SELECT coalesce('the role ' || nullif(setrole, 0)::regrole, 'the database ' || datname, 'every role'), setconfig
      FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase
      UNION ALL SELECT 'the function ' || proname, proconfig FROM pg_proc WHERE proconfig IS NOT NULL
    ) owners (owner, settings), unnest(settings) setting WHERE setting ~* '^(timezone|lc_|[a-z]+_preload_libraries)'
    """
  private static let localeQuery: String = """
    SELECT unnest(ARRAY[datcollate, datctype])::text FROM pg_database UNION
    SELECT unnest(ARRAY[collcollate, collctype])::text FROM pg_collation WHERE collprovider = 'c' AND \(SortOrder.isUsed)
    """
  private static let libraryQuery: String = "SELECT DISTINCT probin FROM pg_proc WHERE prolang = 13 AND probin <> ''"
  private static let dictionaryQuery: String = """
    SELECT dictname::text, tmplname::text, dictinitoption FROM pg_ts_dict JOIN pg_ts_template t ON t.oid = dicttemplate
    WHERE dictinitoption IS NOT NULL
    """
  /// Selects the options of foreign tables and servers that name a file or a program.
  private static let foreignQuery: String = """
    SELECT name, option_name, CASE WHEN option_name <> 'program' THEN option_value END FROM (
      SELECT ftrelid::regclass::text, ftoptions FROM pg_foreign_table
      UNION ALL SELECT srvname::text, srvoptions FROM pg_foreign_server
    ) objects (name, options), pg_options_to_table(options) WHERE option_name = 'program' OR option_value LIKE '/%'
    """
  private static let unloggedQuery: String =
    "SELECT oid::regclass::text FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'"

  private let installation: PostgreSQLInstallation
  private let (libraryFolder, sharedFolder): (String, String)
  private let installedExtensions: [String]
  private var missing: Set<String> = []
  /// The locales of the C library that are in use, and those of them that this machine lacks.
  private(set) var locales: (used: Set<String>, missing: Set<String>) = ([], [])
  private var (extensions, foreignFiles): (Set<String>, Set<String>) = ([], [])
  private var unlogged: [String] = []
  /// The databases that could not be examined.
  var unread: [String] = []

  /// Asks a server of this machine where its files are.
  init(of installation: PostgreSQLInstallation, _ local: TextQuery) throws(SQLError) {
    self.installation = installation
    libraryFolder = try local("SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'").joined().joined()
    sharedFolder = try local("SELECT setting FROM pg_config WHERE name = 'SHAREDIR'").joined().joined()
    installedExtensions = try local("SELECT name::text FROM pg_available_extensions").map { $0[0] }
  }
  static let databaseQuery: String =
    "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1"

  mutating func examine(_ database: String, _ query: TextQuery) throws(SQLError) {
    for row in try query(Self.libraryQuery) { need(library: row[0], for: "it") }
    for row in try query(Self.settingQuery) {
      if row[1].hasSuffix("_preload_libraries") {
        for library in Self.libraries(in: row[2], of: row[1]) { need(library: library, for: row[0]) }
      } else if installation.accepted(among: [row[1]: row[2]]).isEmpty {
        missing.insert("\(row[0]) has \(row[1])=\(row[2]), which this machine lacks; install it")
      }
    }
    for locale in try query(Self.localeQuery).joined() where locales.used.insert(locale).inserted {
      if !installation.has(locale: locale) { locales.missing.insert(locale) }
    }
    for row in try query(Self.dictionaryQuery) {
      for name in Self.files(ofTemplate: row[1], options: row[2]) {
        let path: String = "\(sharedFolder)/tsearch_data/\(name)"
        guard !SystemFiles.exists(path) else { continue }
        missing.insert("the text search dictionary \(row[0]) needs the file \(path); copy it to this machine")
      }
    }
    extensions.formUnion(try query("SELECT extname::text FROM pg_extension").joined())
    for row in try query(Self.foreignQuery) where row[2].isEmpty || !SystemFiles.exists(row[2]) {
      foreignFiles.insert("\(database).\(row[0]) (\(row[2].isEmpty ? row[1] : row[2]))")
    }
    unlogged += try query(Self.unloggedQuery).map { "\(database).\($0[0])" }
  }
  private mutating func need(library: String, for owner: String) {
    guard !PostgreSQLInstallation.hasLibrary(library, in: libraryFolder) else { return }
    missing.insert("\(owner) uses the library \(library), which is not in \(libraryFolder); install it on this machine")
  }

  /// Returns the libraries in the value of a parameter such as `session_preload_libraries`.
  static func libraries(in list: String, of parameter: String) -> [String] {
    let names: [String] = list.split(separator: ",").map { String($0.drop { $0 == " " }.filter { $0 != "\"" }) }
    return names.filter { !$0.isEmpty }.map {
      parameter == "local_preload_libraries" && !$0.contains("/") ? "plugins/" + $0 : $0
    }
  }
  /// Returns the files of `tsearch_data` that the options of a dictionary name, such as `stopwords = 'german'`.
  static func files(ofTemplate template: String, options: String) -> [String] {
    let suffixes: [String: String] = [
      "afffile": "affix", "dictfile": template == "thesaurus" ? "ths" : "dict", "rules": "rules", "stopwords": "stop",
      "synonyms": "syn",
    ]
    return options.matches(of: /(\w+) = '([^']*)'/).compactMap { match in
      suffixes[match.1.lowercased()].map { "\(match.2).\($0)" }
    }
  }

  /// The files without which statements or logins fail, each with its remedy.
  var obstacles: [String] {
    missing.sorted() + locales.missing.sorted().map { "it uses the locale \($0), which this machine lacks; install it" }
  }
  /// Sentences about what else will differ.
  var notes: [String] {
    [
      sentence("These databases refuse the user, so their files, collations and tables were not checked", unread),
      sentence(
        "These extensions are not installed on this machine, so they can be neither updated nor restored from a dump",
        Array(extensions.subtracting(installedExtensions))),
      sentence(
        "These foreign tables and servers need a program, or a file that this machine lacks", Array(foreignFiles)),
      sentence(
        "These unlogged tables cannot be read on a standby, and will be empty in clones and after a promotion", unlogged
      ),
    ].compactMap(\.self)
  }
}

/// Returns a sentence that ends with the first names in sorted order, or nil if there are none.
func sentence(_ text: String, _ names: [String], limit: Int = 20) -> String? {
  guard !names.isEmpty else { return nil }
  let rest: String = names.count > limit ? " and \(names.count - limit) more" : ""
  return "\(text): \(names.sorted().prefix(limit).joined(separator: ", "))\(rest)."
}

/// The roles that cannot log in to a cluster, which asks every client for a SCRAM password.
enum LockedOutRoles {
  /// Returns sentences about them; blocks.
  ///
  /// The first superuser is left out, because it gets a password in a copy and at the promotion.
  static func notes(_ query: TextQuery) throws(SQLError) -> [String] {
    func note(_ text: String, _ catalog: String, _ condition: String) throws(SQLError) -> String? {
      let sql: String = "SELECT rolname::text FROM \(catalog) WHERE rolcanlogin AND oid <> 10 AND \(condition)"
      return sentence(text, try query(sql).map { $0[0] }, limit: .max)
    }
    let expired: String? = try note(
      "These roles cannot log in, because their passwords have expired", "pg_roles", "rolvaliduntil < now()")
    guard try query("SELECT has_table_privilege('pg_authid', 'SELECT')::text") == [["true"]] else {
      let unseen: String =
        "Roles with an MD5 password or with none cannot log in. The user may not list them, so they are named after "
        + "the copy."
      return [expired, unseen].compactMap(\.self)
    }
    return try [
      note(
        "These roles have MD5 passwords, and cannot log in until the source gives them SCRAM passwords", "pg_authid",
        "starts_with(rolpassword, 'md5')"),
      note(
        "These roles have no password, and cannot log in until the source gives them one", "pg_authid",
        "rolpassword IS NULL"), expired,
    ].compactMap(\.self)
  }
}
