import BorealisWire

/// A running process of a release before 0.6.0, which this release does not work with.
///
/// Such a process is left running, and is named with the way to upgrade it. Its reports therefore have to stay
/// decodable, so that it is not taken for a failed process: every field that it lacks is optional.
package struct ObsoleteProcess: Hashable, Sendable, CustomStringConvertible {
  /// What the process is, such as "host db1".
  package let title: String
  /// The release as the user knows it.
  private let release: String

  /// Returns nil if the process runs release 0.6.0 or a later one.
  ///
  /// - Parameter release: The release that the process reports, which is nil for release 0.2.0.
  package init?(_ title: String, release: String?) {
    let reported: String = release ?? FormatLevel.firstRelease
    let numbers: [Int] = reported.split(separator: ".").prefix(2).compactMap { Int($0) }
    guard numbers.count == 2, numbers.lexicographicallyPrecedes([0, 6]) else { return nil }
    self.title = title
    // Release 0.4.0 reports the number 0.3.0.
    self.release = numbers == [0, 3] ? "release 0.3.0 or 0.4.0 (\(reported))" : "release \(reported)"
  }
  /// Describes a process that does not report its release, but whose reply lacks something that 0.6.0 always sends.
  package init(_ title: String) { (self.title, release) = (title, "a release before 0.6.0") }

  package var description: String {
    "\(title) runs \(release), which is too old for this release; upgrade it to 0.6.0 first, or stop it and start it "
      + "with this release"
  }
}

extension ClusterStatus {
  /// The obsolete processes of the cluster, and of the other Regions of its global database.
  package var obsoleteProcesses: [ObsoleteProcess] {
    let listed: [ProcessStatus] = processes ?? []
    // A host lists itself among the processes.
    let isListed: Bool = listed.contains { $0.kind == "host" && $0.release == release }
    let own: ObsoleteProcess? = isListed ? nil : ObsoleteProcess("the cluster's process", release: release)
    let remote: [ObsoleteProcess] = (regions ?? []).filter { !$0.isLocal }.compactMap { region in
      region.release.flatMap { ObsoleteProcess("Region \(region.name)", release: $0) }
    }
    return [own].compactMap(\.self) + listed.compactMap { ObsoleteProcess($0.title, release: $0.release) } + remote
  }
}
