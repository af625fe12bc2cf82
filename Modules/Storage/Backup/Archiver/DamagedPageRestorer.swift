import BorealisArchive
import BorealisClusterModel
import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// Answers the storage nodes' requests for pages that no copy can read, with pages from the volume's own backup.
///
/// A request names the LSNs at which the page has the wanted version, and the page is restored only at one of those. If
/// that is impossible, the request gets no reply, and the node repeats it. No hold is needed, because the deletion of
/// an object only makes an attempt fail.
final class DamagedPageRestorer {
  private struct Version: Hashable {
    let page: PageID
    let lsn: LSN
  }
  /// The time in nanoseconds after the last attempt for which the job polls frequently and keeps `opened`.
  private static let activeTime: UInt64 = 5_000_000_000
  /// The longest pause between attempts for one version, and the shortest between two notices of one kind.
  private static let pauseMax: UInt64 = 60_000_000_000

  private let context: ArchiverContext
  private let progress: ArchiverProgress
  /// The position that was opened last, which usually has the next pages too.
  private var opened: PastPages?
  /// The result of listing the destination, which the requests of one round share.
  private var listed: Result<RestorableRanges, BackupError>?
  /// The versions whose last attempt has failed, so that repeated requests do not keep the destination busy.
  private var failures: [Version: (retryAt: Instant, pause: UInt64)] = [:]
  private var nextNotices: [EventType: Instant] = [:]

  init(_ context: ArchiverContext, _ progress: ArchiverProgress) { (self.context, self.progress) = (context, progress) }

  /// Answers requests until the task is cancelled.
  func runJob() async {
    var activeUntil = Instant.zero
    while !Task.isCancelled {
      // In the order of their pages, the requests read each backup object sequentially.
      for request in context.volume.takeBackupPageRequests().sorted(by: { $0.page < $1.page }) where !Task.isCancelled {
        if await attempt(request) { activeUntil = SystemClock.now.advanced(byNanoseconds: Self.activeTime) }
      }
      let now = SystemClock.now
      listed = nil
      failures = failures.filter { now < $0.value.retryAt.advanced(byNanoseconds: Self.pauseMax) }
      if now >= activeUntil { opened = nil }
      try? await Task.sleep(for: now < activeUntil ? .milliseconds(10) : SystemClock.untilNextSecond)
    }
  }

  /// Tries to answer a request, or returns false if no attempt is due.
  private func attempt(_ request: BackupPageRequest) async -> Bool {
    let version = Version(page: request.page, lsn: request.version)
    guard progress.run != nil, SystemClock.now >= failures[version]?.retryAt ?? .zero else { return false }
    let subject = "no storage node could supply page \(version.page) as of LSN \(version.lsn)"
    do throws(BackupError) {
      let (reply, transport) = (request.reply(with: try await read(request)), context.volume.access.transport)
      // A node in this process handles the message on the sender's thread, which must not block the actor.
      await onThread { transport.send([reply]) }
      failures[version] = nil
      notify(.pageRestored, "\(subject), so it was read from the backup; check the disks of the storage nodes")
    } catch {
      let pause = min(failures[version].map { 2 * $0.pause } ?? 500_000_000, Self.pauseMax)
      failures[version] = (SystemClock.now.advanced(byNanoseconds: pause), pause)
      notify(
        .pageNotRestored,
        "\(subject), and neither could the backup (\(error)); start any stopped storage nodes and check the backup's "
          + "destination, or restore the database if the page stays unreadable")
    }
    return true
  }

  /// Returns the requested version of a page, or nil if that version is a discard.
  private func read(_ request: BackupPageRequest) async throws(BackupError) -> [UInt8]? {
    if let opened, request.ranges.contains(where: { $0.contains(opened.position.lsn) }) {
      // The error occurs again below, unless another position avoids it.
      do throws(BackupError) { return try await read(request.page, from: opened) } catch {}
    }
    if progress.run?.archived.lsn ?? .zero < request.ranges[0].lowerBound {
      try await progress.waitForLog(upTo: request.ranges[0].lowerBound, returnsOnProblem: true)
    }
    var failure = BackupError(.notRestorable, "\(context.settings.place.address) does not have that version")
    guard let run = progress.run else { throw failure }
    for position in try await ranges(of: run).positions(for: request) {
      do throws(BackupError) {
        let past = try await PastPages(run.history, at: position)
        opened = past
        return try await read(request.page, from: past)
      } catch { failure = error }
    }
    throw failure
  }
  private func read(_ page: PageID, from past: PastPages) async throws(BackupError) -> [UInt8]? {
    try await onThread(throwing: { () throws(BackupError) in try past.page(page) })
  }
  private func ranges(of run: ArchiverRun) async throws(BackupError) -> RestorableRanges {
    if let listed { return try listed.get() }
    do throws(BackupError) {
      let found = RestorableRanges(
        try await run.history.map(), upTo: run.head, runs: run.lineage.runs, truncation: context.volume.truncation)
      listed = .success(found)
      return found
    } catch {
      listed = .failure(error)
      throw error
    }
  }

  private func notify(_ type: EventType, _ message: String) {
    guard !Task.isCancelled, SystemClock.now >= nextNotices[type] ?? .zero else { return }
    nextNotices[type] = SystemClock.now.advanced(byNanoseconds: Self.pauseMax)
    context.notify(EventNotice(type, message))
  }
}
