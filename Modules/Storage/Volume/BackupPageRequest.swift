import BorealisCore
import BorealisWire

/// A storage node's request for a page version that it cannot read and that its peers have not supplied.
package struct BackupPageRequest: Sendable {
  /// The maximum number of requests that wait for the archiver; further ones are dropped, and the nodes repeat them.
  fileprivate static let queuedMax = 2048

  package let page: PageID
  /// The LSN of the requested version.
  package let version: LSN
  /// The LSNs at which the page certainly has that version, newest first; there is at least one range.
  package let ranges: [ClosedRange<LSN>]
  fileprivate let node: PeerID
  fileprivate let number: UInt64
  fileprivate let envelope: MessageHeader

  /// Returns the reply that carries the page as of an LSN in `ranges`; `image` is nil if the page is discarded there.
  package func reply(with image: [UInt8]?) -> Outgoing {
    let message = Message.pageImage(request: number, lsn: version, image: image ?? [])
    return Outgoing(to: node, bytes: message.encoded(envelope))
  }
}

extension VolumeWriter {
  /// Removes and returns the storage nodes' requests for pages from the backup.
  package mutating func takeBackupPageRequests() -> [BackupPageRequest] { exchange(&backupPageRequests, with: []) }

  /// Answers a node's request from the catalog or the cache if possible, and otherwise queues it for the backup.
  ///
  /// A request with the number 0 wants no reply. It only reports that the record `version` cannot be applied.
  mutating func receiveBackupPageRequest(
    _ header: MessageHeader, request: UInt64, _ page: PageID, version: LSN, currentThrough: LSN,
    into e: inout VolumeEffects
  ) {
    let number = Int(header.group.value)
    guard isOpen, number < groups.count, header.volumeEpoch == epoch,
      header.opening == opening, version > .zero, version <= currentThrough, currentThrough <= vdl
    else { return }
    // The last record of an idle group can be older than every base backup. Only the writer knows that none follows.
    let end = groups[number].tail.required(at: vdl) <= currentThrough ? vdl : currentThrough
    func reply(_ image: [UInt8], _ envelope: MessageHeader) {
      let message = Message.pageImage(request: request, lsn: version, image: image)
      e.sends.append(Outgoing(to: header.sender, bytes: message.encoded(envelope)))
    }
    guard page.object != .catalog else {
      // The catalog is not archived. The one in memory has the requested version if it has not changed since `end`.
      guard max(loader.readPoint, lastCatalogRecord) <= end else { return }
      return reply(catalog.image(ofPage: page.index), envelope(number))
    }
    requestRewrite(of: page, lost: version)
    guard request != 0 else { return }
    if let image = cachedImage(of: page, version: version) { return reply(image, envelope(number)) }
    backupPageRequests.removeAll { $0.number == request && $0.node == header.sender && $0.version == version }
    guard backupPageRequests.count < BackupPageRequest.queuedMax else { return }
    backupPageRequests.append(
      BackupPageRequest(
        page: page, version: version, ranges: provenRanges(of: page, unchangedIn: header.group, during: version...end),
        node: header.sender, number: request, envelope: envelope(number)))
  }

  /// Returns the parts of `range` in which no other group can have held a different version of the page.
  ///
  /// The version at the start of the range may be a tombstone. Its extent may then have been written in another group,
  /// and may even have returned, without any record of the page in this group.
  private func provenRanges(of page: PageID, unchangedIn group: ProtectionGroupID, during range: ClosedRange<LSN>)
    -> [ClosedRange<LSN>]
  {
    guard groups.count > 1 else { return [range] }
    let start = range.lowerBound...range.lowerBound
    guard let entry = catalog.entry(of: page).map({ catalog.entries[$0] }), entry.group == group.value,
      entry.changedAt <= range.upperBound
    else { return [start] }
    return entry.changedAt <= range.lowerBound ? [range] : [entry.changedAt...range.upperBound, start]
  }
}
