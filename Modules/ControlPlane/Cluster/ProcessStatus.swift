import CBorealisRelease

/// One process of a cluster that runs on several machines, and the release that it runs.
public struct ProcessStatus: Sendable, Codable, Hashable {
  /// `node`, `host`, `application`, `controller` or `region`.
  ///
  /// Later releases may add values.
  public var kind: String
  /// The address of a node process, the machine of a failover controller, or the name of any other process.
  ///
  /// It is empty for a failover controller of release 0.2.0, which reports no name.
  public var name: String
  /// The release, as `borealis --version` prints it.
  public var release: String
  /// The highest format level that the process supports.
  public var highestFormatLevel: Int
  /// The number of messages from connected peers that the process dropped because it could not read them.
  public var droppedMessages: UInt64

  package init(kind: String, name: String, release: String, highestFormatLevel: Int, droppedMessages: UInt64) {
    (self.kind, self.name, self.release) = (kind, name, release)
    (self.highestFormatLevel, self.droppedMessages) = (highestFormatLevel, droppedMessages)
  }

  /// The kind and the name, such as "host db1".
  package var title: String { name.isEmpty ? kind : "\(kind) \(name)" }

  /// The release of this process: the version number and, if the build was given one, `+` and the commit.
  public static let currentRelease = String(cString: borealis_release())
}

/// A connection to storage nodes on other machines that can also list the cluster's processes.
package protocol ProcessReporting {
  /// The active format level, the reachable processes, and one sentence for each problem, such as unreadable messages.
  var processSummary: (formatLevel: Int, processes: [ProcessStatus], problems: [String]) { get }
}
