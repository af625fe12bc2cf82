import BorealisCore
import BorealisWire

/// A storage node's request for a page version that it cannot read and that its peers have not supplied.
package struct BackupPageRequest: Sendable {
  /// The maximum number of requests that wait for the archiver; further ones are dropped, and the nodes repeat them.
  fileprivate static let queuedMax = 2048

  package let page: PageID
  /// The LSNs at which the page has exactly the requested version, beginning with the LSN of that version.
  package let range: ClosedRange<LSN>
  fileprivate let node: PeerID
  fileprivate let number: UInt64
  fileprivate let envelope: MessageHeader

  /// Returns the reply that carries the page as of an LSN in `range`; `image` is nil if the page is discarded there.
  package func reply(with image: [UInt8]?) -> Outgoing {
    let message = Message.pageImage(request: number, lsn: range.lowerBound, image: image ?? [])
    return Outgoing(to: node, bytes: message.encoded(envelope))
  }
}

extension VolumeWriter {
  /// Removes and returns the storage nodes' requests for pages from the backup.
  package mutating func takeBackupPageRequests() -> [BackupPageRequest] { exchange(&backupPageRequests, with: []) }

  /// Queues a node's request for the archiver, if there is one.
  mutating func receiveBackupPageRequest(
    _ header: MessageHeader, request: UInt64, _ page: PageID, version: LSN, currentThrough: LSN
  ) {
    let number = Int(header.group.value)
    // The catalog is not archived, so the backup would report its pages as absent.
    guard tap.archive.isOpen, isOpen, page.object != .catalog, number < groups.count, header.volumeEpoch == epoch,
      header.opening == opening, version > .zero, version <= currentThrough, currentThrough <= vdl
    else { return }
    var end = currentThrough
    if catalog.group(of: page) != header.group {
      // The page's extent was discarded, and may have been written in another group since.
      end = version
    } else if groups[number].tail.required(at: vdl) <= currentThrough {
      // The last record of an idle group can be older than every base backup. Only the writer knows that none follows.
      end = vdl
    }
    backupPageRequests.removeAll { $0.number == request && $0.node == header.sender && $0.range.lowerBound == version }
    guard backupPageRequests.count < BackupPageRequest.queuedMax else { return }
    backupPageRequests.append(
      BackupPageRequest(
        page: page, range: version...end, node: header.sender, number: request, envelope: envelope(number)))
  }
}
