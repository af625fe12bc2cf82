import BorealisCore
import BorealisSystem
import BorealisWire
import Synchronization

/// The kinds of page filters that the storage nodes of this process can apply.
package enum PageFilters {
  fileprivate static let known = Guarded<[UInt8: any PageFilter.Type]>([:])

  package static func register(_ type: any PageFilter.Type) { known.withLock { $0[type.kind] = type } }
}

/// Turns filtered reads into ordinary ones, and filters the replies after the node's lock has been released.
///
/// A filtered read asks the node to reduce each page to the data that a scan needs (`PageFilter`). The node's state
/// machine knows nothing about filters.
final class FilterJobs: Sendable {
  private struct Job: Sendable {
    let sender: PeerID
    let request: UInt64
    /// One bit for each requested page, lowest bit first; a page whose bit is 0 is returned empty.
    let wanted: UInt64
    let filter: any PageFilter
  }
  /// The maximum number of remembered filters.
  ///
  /// A node may drop a request without replying, and without a limit its filter would stay forever. The oldest filter
  /// is forgotten first. If its request is still answered, the reply has unfiltered pages.
  private static let jobsMax = 256

  private let pageSize: Int
  private let jobs = Guarded<[Job]>([])
  private let hasJobs = Atomic(false)

  init(pageSize: Int) { self.pageSize = pageSize }

  /// Remembers the filter of a request and returns the plain request, or nil if the message is malformed.
  ///
  /// An unknown or invalid filter is ignored, so the reply then has unfiltered pages.
  func begin(_ bytes: [UInt8]) -> [UInt8]? {
    guard let (header, read, filtered) = try? FilteredRead.decode(bytes),
      case .readPages(let request, _, _, _, _) = read
    else { return nil }
    if let filter = PageFilters.known.withLock({ $0[filtered.filterKind] })?.init(filtered.filter) {
      jobs.withLock { jobs in
        if jobs.count >= Self.jobsMax { jobs.removeFirst() }
        jobs.append(Job(sender: header.sender, request: request, wanted: filtered.wanted, filter: filter))
        hasJobs.store(true, ordering: .releasing)
      }
    }
    return read.encoded(header)
  }

  /// Returns the messages, with the filters applied to those that answer filtered reads.
  func finish(_ messages: [Outgoing]) -> [Outgoing] {
    guard hasJobs.load(ordering: .acquiring) else { return messages }
    return messages.map { outgoing in
      guard let job = takeJob(answeredBy: outgoing),
        case (let header, .pageRun(_, let run))? = try? Message.decode(outgoing.bytes, verifying: false)
      else { return outgoing }
      return Outgoing(to: outgoing.to, bytes: reply(job, run, header, kind: outgoing.bytes[5]))
    }
  }
  private func takeJob(answeredBy outgoing: Outgoing) -> Job? {
    // A read is answered with pages (`pageRun`) or with a rejection. In both, the request ID follows the header.
    guard outgoing.bytes.count >= MessageHeader.encodedSize + 8 else { return nil }
    let request = outgoing.bytes.withUnsafeBytes {
      UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: MessageHeader.encodedSize, as: UInt64.self))
    }
    return jobs.withLock { jobs in
      defer { hasJobs.store(!jobs.isEmpty, ordering: .releasing) }
      return jobs.firstIndex { $0.sender == outgoing.to && $0.request == request }.map { jobs.remove(at: $0) }
    }
  }
  private func reply(_ job: Job, _ run: PageRun, _ header: MessageHeader, kind: UInt8) -> [UInt8] {
    var bytes = Message.begin(kind: kind, header, capacity: 16 << 10)
    bytes.appendInteger(job.request)
    bytes.appendInteger(UInt32(run.count))
    var (padded, reduced) = ([UInt8](), [UInt8]())
    run.forEach { number, lsn, image in
      reduced.removeAll(keepingCapacity: true)
      if job.wanted >> number & 1 == 1 {
        // The node has omitted the zeros at the end of the page.
        if image.count < pageSize { padded = Array(image) + repeatElement(0, count: pageSize - image.count) }
        let isReduced = padded.withUnsafeBytes {
          job.filter.reduce(image.count < pageSize ? $0 : image, into: &reduced)
        }
        guard isReduced else { return PageRun.append(lsn, image, to: &bytes) }
      }
      reduced.withUnsafeBytes { PageRun.append(lsn, $0, to: &bytes) }
    }
    Message.seal(&bytes)
    return bytes
  }
}
