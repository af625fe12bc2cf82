import BorealisCore

/// The reason why the surviving disks cannot rebuild the state after a commit.
package enum SalvageError: Error, Hashable, Sendable, CustomStringConvertible {
  /// No disk knows of a confirmed commit.
  case noCommit
  /// The group has only tail copies, or full copies whose page copy was interrupted.
  case noFullCopy(ProtectionGroupID)
  /// Every full copy of the group has pages with later changes.
  case pagesTooNew(ProtectionGroupID)
  /// The group's records after this LSN are missing, or nothing shows that there are none.
  case missingLog(ProtectionGroupID, after: LSN)
  /// A stored version of the page is damaged, or the record with this LSN is damaged or cannot be applied.
  case unreadablePage(PageID, record: LSN?, ProtectionGroupID)
  case malformedCatalog
  /// The disks of these nodes have different commits with the same LSNs.
  case separateHistories(NodeID, NodeID)

  /// The page that is unreadable, if that is the reason.
  package var page: PageID? { if case .unreadablePage(let page, _, _) = self { page } else { nil } }

  package var description: String {
    switch self {
    case .noCommit: "no disk has a commit that is known to have been durable"
    case .noFullCopy(let group): "no disk has a complete set of the pages of \(group)"
    case .pagesTooNew(let group): "the pages of \(group) include changes from later commits, which are incomplete"
    case .missingLog(let group, let lsn): "the log of \(group) is not known to be complete after LSN \(lsn)"
    case .unreadablePage(let page, nil, let group): "page \(page) of \(group) is damaged on every disk that has it"
    case .unreadablePage(let page, let record?, let group):
      "the change to page \(page) of \(group) at LSN \(record) is damaged on every disk that has it"
    case .separateHistories(let first, let second):
      "the disks of \(first) and \(second) are from copies of the cluster that have run separately"
    case .malformedCatalog: "the volume's catalog cannot be decoded, and may be from a later version of Borealis"
    }
  }
}
