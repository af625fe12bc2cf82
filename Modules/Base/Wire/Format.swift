/// A kind or version field of a message or a stored structure, with the format level that each of its values needs.
///
/// A cluster runs at an active format level, and no process sends or stores anything that needs a higher one. A newer
/// release can therefore run beside an older one, and can be replaced by the older one again, until the level is
/// raised.
///
/// To add a message kind or a format version, raise `FormatLevel.supported` unless that was already done for the coming
/// release, add a row to `level(of:)`, and use the new number only if `allows(_:at:)` accepts it. Rows of a released
/// level never change.
package enum Format: CaseIterable, Sendable {
  // Kinds of messages and entries.
  case frameKind, messageKind, recordKind, rpcKind, rpcTopic, sqlStep, replicationKind, journalEntry
  // Versions of messages.
  case envelope, recordHeader, rpcMessage, regionMessage
  // Versions of stored structures.
  case journalHeader, flushBlock, indexBlock, pageSlot, superblock, inodeRecord, layerFoot, mirrorMark, regionState
  case baseList

  /// The format level that a kind or version needs, or nil if this release does not know it.
  package func level(of number: UInt8) -> Int? {
    switch (self, number) {
    case (.frameKind, 1...6): 1
    case (.frameKind, 7): 2
    case (.messageKind, 1...34): 1
    case (.messageKind, 35...37): 2
    case (.recordKind, 1...3): 1
    case (.rpcKind, 1...8): 1
    case (.rpcTopic, 1...10): 1
    case (.sqlStep, 1...15): 1
    case (.replicationKind, 1...6): 1
    case (.journalEntry, 1...13): 1
    case (.envelope, 1...2): 1
    case (.recordHeader, 1), (.rpcMessage, 1), (.regionMessage, 1): 1
    case (.journalHeader, 1), (.flushBlock, 1), (.indexBlock, 1), (.pageSlot, 1): 1
    case (.superblock, 1), (.inodeRecord, 1), (.layerFoot, 1), (.mirrorMark, 1), (.regionState, 1): 1
    case (.baseList, 1): 1
    case (.layerFoot, 2), (.recordHeader, 2): 2
    case (.baseList, 2): 3
    case (.layerFoot, 3...4), (.recordHeader, 3): 4
    default: nil
    }
  }

  /// Whether a kind or version may be sent or stored while `active` is the cluster's format level.
  package func allows(_ number: UInt8, at active: Int) -> Bool { level(of: number).map { $0 <= active } ?? false }
}

/// The range of format levels of this release.
///
/// The active level appears in up to three places. A cluster with separate storage machines stores it as `format` in
/// each machine's `node.json`, and any other cluster as `version` in its volume metadata. If both values exist, the
/// higher one applies. The third place is the lowest accepted protocol version, which a process announces when it opens
/// a TCP connection. Release 0.2.0 refuses any value other than 1 in each of these places, so it cannot join a cluster
/// whose level has been raised.
package enum FormatLevel {
  /// The level of release 0.2.0, and of processes that do not report a level.
  package static let first = 1
  /// The highest level that this release can read and write.
  package static let supported = 5
  /// The highest level of the previous release, to which a cluster can return until `upgrade finish` has raised it.
  ///
  /// Every feature, setting and option that this previous release could not read needs a higher level.
  package static let previous: Int = 4
  /// The release that is assumed for a process that does not report its own.
  package static let firstRelease = "0.2.0"

  /// The message that refuses a feature until the cluster or the service has a level.
  package static func refusal(of feature: String, needing level: Int) -> String {
    "\(feature) needs format level \(level); upgrade all machines, and run `borealis upgrade finish DIRECTORY`"
  }
  /// The explanation and the remedy for data at `path` whose level is above `supported`.
  package static func refusal(of level: Int, at path: String) -> (detail: String, advice: String) {
    (
      "\(path) was written by a later version of Borealis: it has format level \(level), and this release supports "
        + "levels up to \(supported)",
      "install a release that supports format level \(level)"
    )
  }
}
