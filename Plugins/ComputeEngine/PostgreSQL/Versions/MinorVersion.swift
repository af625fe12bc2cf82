import BorealisComputeEngine

/// A version of PostgreSQL such as 15.20, and the rules for the versions that may write to a volume.
///
/// A *boundary* is a minor version after whose first write the earlier ones would damage the database. All other minor
/// versions can replace each other.
package struct MinorVersion: Comparable, Sendable, CustomStringConvertible {
  /// From these versions on, a composite value names the version of its type.
  ///
  /// The values of an earlier server do not, and a later server then refuses to read them.
  private static let boundaries: [MinorVersion] = [
    .init(14, 25), .init(15, 20), .init(16, 16), .init(17, 12), .init(18, 7),
  ]

  package let major: Int
  let minor: Int

  init(_ major: Int, _ minor: Int) { (self.major, self.minor) = (major, minor) }
  /// Parses a text such as `15.20`, `15.20 (Debian 15.20-1)` or `18beta1`.
  package init?(_ text: some StringProtocol) {
    guard let major = Int(text.prefix(while: \.isNumber)) else { return nil }
    let rest: String = String(text.drop(while: \.isNumber))
    self.init(major, rest.hasPrefix(".") ? Int(rest.dropFirst().prefix(while: \.isNumber)) ?? 0 : 0)
  }
  /// Selects the newest of one major version.
  package init?(of major: Int, among versions: [String]) {
    guard let newest = versions.compactMap({ MinorVersion($0) }).filter({ $0.major == major }).max() else { return nil }
    self = newest
  }

  package var description: String { "\(major).\(minor)" }
  package static func < (one: Self, other: Self) -> Bool { (one.major, one.minor) < (other.major, other.minor) }

  /// The oldest version that may write after this one has.
  package var floor: MinorVersion { Self.boundaries.last { $0.major == major && $0 <= self } ?? firstOfMajor }
  /// Whether an update of this version can cross a boundary.
  package var precedesBoundary: Bool { Self.boundaries.contains { $0.major == major && self < $0 } }
  /// The requirement of a volume to which every minor version may write.
  package var firstOfMajor: MinorVersion { MinorVersion(major, 0) }
  /// The boundary that has introduced the versions of composite types, if the major version has one.
  static func stampingTypes(of major: Int) -> MinorVersion? { boundaries.first { $0.major == major } }

  /// Returns why this version must not write to a volume that requires another one.
  func obstacle(required: MinorVersion) -> String? {
    guard self < required else { return nil }
    return "PostgreSQL \(required) or later has written to the database, so version \(self) would store values of "
      + "composite types that cannot be read after the next update; install version \(required) or later"
  }

  /// Returns whether a writer of this version would leave only one zone able to write, which another site avoids.
  ///
  /// - Parameters:
  ///   - required: The oldest version that may write to the volume now.
  ///   - sites: The sites that could run the writer. One that reports no versions may have an older one.
  package func isHeldBack(required: MinorVersion, among sites: [WriterSite]) -> Bool {
    guard required < floor else { return false }
    var (zones, hasOlder): (Set<String>, Bool) = ([], sites.contains { $0.versions == nil })
    for site in sites {
      guard let version = MinorVersion(of: major, among: site.versions ?? []), version >= required else { continue }
      if version < floor { hasOlder = true } else if let zone = site.zone { zones.insert(zone) }
    }
    return hasOlder && zones.count < 2
  }
}

extension PostgreSQLInstallation {
  var release: MinorVersion { MinorVersion(fullVersion) ?? MinorVersion(version, 0) }
}
