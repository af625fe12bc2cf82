import BorealisComputeEngine
import BorealisSystem
import CBorealisPQ

/// A libpq connection string or URI that a user has given for any server, also one outside Borealis.
///
/// libpq completes it from its environment variables and its password file, as it does for `psql`.
struct ConnectionString: Hashable, Sendable {
  /// The statements that make a session independent of the settings of the server, the role and the database.
  ///
  /// They need no privileges. Without `row_security`, a query fails where a policy would hide rows from it.
  static let setup: String = """
    SET search_path = pg_catalog, pg_temp; SET row_security = off; SET synchronous_commit = on;
    SET default_transaction_read_only = off; SET default_transaction_isolation = 'read committed';
    SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0; SET standard_conforming_strings = on;
    SET DateStyle = ISO; SET bytea_output = hex; SET extra_float_digits = 1;
    """
  private static let defaults: [String: String] = [
    "application_name": "borealis cutover", "keepalives_idle": "10", "keepalives_interval": "2",
    "keepalives_count": "3", "tcp_user_timeout": "16000",
  ]

  /// What errors call the server.
  let title: String
  var values: [String: String] = [:]

  init(values: [String: String], title: String) { (self.values, self.title) = (values, title) }
  /// Parses a connection string, and refuses one with a password, which other users could see in the process list.
  init(_ text: String, title: String) throws(SQLError) {
    self.title = title
    // The message of libpq is not requested, because it can quote a password.
    guard let options = PQconninfoParse(text, nil) else {
      let example: String = "'host=old-server user=master dbname=shop'"
      throw SQLError(.invalidArgument, "the connection string is invalid; write it like \(example)", instance: title)
    }
    defer { PQconninfoFree(options) }
    var option: UnsafeMutablePointer<PQconninfoOption> = options
    while let keyword = option.pointee.keyword {
      if let value = option.pointee.val { values[String(cString: keyword)] = String(cString: value) }
      option += 1
    }
    guard values["password"] == nil, values["sslpassword"] == nil else {
      throw SQLError(
        .invalidArgument,
        "the connection string has a password, which other users can see in the process list; put it into ~/.pgpass, "
          + "or into the file that PGPASSFILE names", instance: title)
    }
  }

  /// The connection parameters for libpq.
  var settings: [(String, String)] {
    var all: [String: String] = Self.defaults.merging(values) { $1 }
    all["client_encoding"] = "UTF8"
    return all.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
  }
  /// The options with which `pg_dump` and `pg_restore` connect.
  var arguments: [String] {
    let pairs: [String] = values.sorted { $0.key < $1.key }.map { "\($0.key)=\(ConnectionTarget.quoted($0.value))" }
    return ["--no-password", "--dbname=" + pairs.joined(separator: " ")]
  }
  /// The same server and user, in a database that is not this one.
  var inOtherDatabase: ConnectionString {
    var other: ConnectionString = self
    other.values["dbname"] = values["dbname"] == "postgres" ? "template1" : "postgres"
    return other
  }
  var client: AdminClient {
    var target = ConnectionTarget(host: values["host"] ?? "", port: UInt16(values["port"] ?? "") ?? 5432, user: "")
    target.custom = self
    return AdminClient(target)
  }
}
