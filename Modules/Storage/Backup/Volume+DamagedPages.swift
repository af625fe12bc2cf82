import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

// Handles damage to the pages that are read before `DamagedPageRestorer` can work. All methods block.
extension VolumeWriterHost {
  /// The time in milliseconds for which the opening of a volume waits for a page from the backup.
  private static let restoreTimeout: UInt64 = 20_000

  /// Answers the nodes' waiting requests for a page, and returns whether the backup had a requested version.
  func restore(_ page: PageID, from place: BackupDestination) -> Bool {
    guard let lineage = try? VolumeLineage(decoding: ownPage(VolumeLineage.page)) else { return false }
    let requests = takeBackupPageRequests().filter { $0.page == page }
    let (history, truncation, transport) = (BackupHistory(lineage.history, in: place), truncation, access.transport)
    let hasReplied = Guarded(false)
    // The caller reports every failure here as a page that no backup has supplied.
    _ = blocking { () async -> Void? in
      await withTimeout(milliseconds: Self.restoreTimeout) {
        guard let map = try? await history.map() else { return }
        let ranges = RestorableRanges(map, upTo: map.head, runs: lineage.runs, truncation: truncation)
        for request in requests {
          for position in ranges.positions(for: request) {
            guard let past = try? await PastPages(history, at: position),
              let reply = await onThread({ try? request.reply(with: past.page(page)) })
            else { continue }
            await onThread { transport.send([reply]) }
            hasReplied.withLock { $0 = true }
            break
          }
        }
      }
    }
    return hasReplied.withLock { $0 }
  }

  /// Returns the page with the `VolumeLineage`; if it is lost, calls `onLoss` and overwrites it with zeros.
  ///
  /// The backup cannot supply this page, because only the page proves which history and runs belong to the volume. It
  /// does not count as lost while a full copy is down.
  func lineagePage(onLoss: () -> Void) throws(VolumeError) -> [UInt8] {
    do throws(VolumeError) { return try ownPage(VolumeLineage.page) } catch {
      guard error.code == .damaged, let group = configurations.first(where: { $0.group == error.group }),
        group.members.allSatisfy({ $0.kind != .full || access.transport.isListening(.node($0.node)) })
      else { throw error }
    }
    onLoss()
    let zeros = [UInt8](repeating: 0, count: pageSize)
    try writeOwn(zeros, to: VolumeLineage.page)
    return zeros
  }
}
