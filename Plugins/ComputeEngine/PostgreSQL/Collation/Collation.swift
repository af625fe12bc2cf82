import BorealisCore
import BorealisSystem

/// The rules that keep a database with the locale en_US.UTF-8 on machines that sort as its indexes do.
///
/// PostgreSQL.md describes the design.
package enum Collation {
  enum Decision: Equatable {
    case serve
    /// Rebuild the indexes for a version, and then serve.
    case rebuild(String)
    case refuse(String)
  }
  /// Aurora's locale, whose order depends on the C library, and the locale that sorts by code point everywhere.
  static let (linguistic, binary) = ("en_US.UTF-8", "C.UTF-8")
  /// The parameter with the locale of a new database, and the one with the version for which to rebuild the indexes.
  package static let (localeParameter, versionParameter) = ("borealis.locale", "borealis.collation_version")
  /// The recorded version during a rebuild, which no machine has.
  static let incomplete = "incomplete"
  static let missingLocale =
    "this machine lacks the locale \(linguistic); add the line '\(linguistic) UTF-8' to /etc/locale.gen and run "
    + "'locale-gen'"

  /// Decides whether a server may start.
  ///
  /// - Parameters:
  ///   - record: The volume's record, or nil for a database with the locale C.UTF-8.
  ///   - installed: This machine's version, or nil if it lacks the locale.
  ///   - requested: The value of `versionParameter`.
  static func decide(_ record: CollationRecord?, installed: String?, requested: String?, isWriter: Bool) -> Decision {
    guard let recorded = record?.version else { return .serve }
    guard let installed else { return .refuse(missingLocale) }
    if recorded == installed {
      if isWriter, record?.isPostponed == true { return .rebuild(installed) }
      // A secondary Region's volume may not show a rebuild yet, whose indexes a reader would receive with the WAL.
      guard !isWriter, let requested, requested != installed else { return .serve }
      return .refuse(
        "\(versionParameter) is \(requested), but this machine has glibc \(installed); upgrade the machine, or reset "
          + "the parameter")
    }
    if isWriter, requested == installed { return .rebuild(installed) }
    if requested == installed {
      return .refuse("the writer has not rebuilt the indexes for glibc \(installed) yet; wait for it, or restart it")
    }
    let remedy = "set the parameter \(versionParameter) to \(installed) and start the cluster again"
    return .refuse(
      recorded == incomplete
        ? "a rebuild of the indexes has not finished; to repeat it, \(remedy)"
        : "the indexes were sorted by glibc \(recorded), and this machine's glibc \(installed) could corrupt them; use "
          + "a machine with glibc \(recorded), or \(remedy), which rebuilds them")
  }

  /// Throws `.refusedParameter` for an invalid value of one of the two parameters.
  static func check(_ name: String, _ value: String) throws(ServerError) {
    if name == localeParameter, value != linguistic, value != binary {
      throw ServerError(.refusedParameter, name, "cannot be set to '\(value)'; use \(linguistic) or \(binary)")
    }
    if name == versionParameter, value.wholeMatch(of: /[0-9]+(\.[0-9]+)+/) == nil {
      throw ServerError(
        .refusedParameter, name, "cannot be set to '\(value)'; use the number that 'getconf GNU_LIBC_VERSION' prints")
    }
  }

  // MARK: The machine

  /// Returns the version of glibc, or nil if this machine lacks the locale; blocks for a few milliseconds.
  ///
  /// A new process answers, because this one keeps the C library and the locales that it has loaded.
  static func installedVersion() throws(ServerError) -> String? {
    let lines = try PostgreSQLServer.shell(
      #"if [ "$(LC_ALL=$0 locale charmap 2>/dev/null)" = UTF-8 ]; then getconf GNU_LIBC_VERSION; fi"#, linguistic)
    return lines.first { $0.hasPrefix("glibc ") }.map { String($0.dropFirst(6)) }
  }
  private static let reported = Guarded<(version: String?, until: Instant)>((nil, .zero))
  /// This machine's version as of the last minute, which is empty without the locale; may block.
  package static var reportedVersion: String? {
    reported.withLock { last in
      if SystemClock.now >= last.until {
        // After an error, the previous answer stays, so that no instance is moved because of it.
        let version = try? (installedVersion() ?? "")
        last = (version ?? last.version, SystemClock.now.advanced(byMilliseconds: 60_000))
      }
      return last.version
    }
  }
}

extension PostgreSQLEngine {
  /// Returns the recorded version that the last start of a server has found, whether or not it succeeded.
  package func collationVersion(of cluster: String) -> String? { collations.withLock { $0[cluster]?.record?.version } }
  /// Returns why a writer would refuse to start here, according to the last start of a server.
  public func writerObstacle(of cluster: String) -> String? {
    if let reason = writerObstacle(of: cluster, withVersions: installedVersions) { return reason }
    guard let seen = collations.withLock({ $0[cluster] }),
      case .refuse(let reason) = Collation.decide(
        seen.record, installed: seen.installed, requested: parameters.current[Collation.versionParameter],
        isWriter: true)
    else { return nil }
    return reason
  }
}
