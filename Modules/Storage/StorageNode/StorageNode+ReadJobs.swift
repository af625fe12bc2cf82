import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Asynchronous disk reads, which are used for replies, coalescing, versions ahead of read points and scrubbing.
//
// An operation takes its records and page slots from `fetched`. If one is missing, the operation continues only to
// collect the other disk ranges that it needs: it sends nothing, stages nothing, and advances no cursor. It then waits
// for a `ReadJob`. When the job completes, the operation is run again from the start, with all its checks and lookups.
// Its effects therefore happen in one step, and are based on the node's state at that moment.
//
// The contents of a disk range do not change while it holds a record or a page version. A range is overwritten or
// released only after the background job that freed it has ended, and at that moment all waiting operations discard
// their copy of it (`forgetFreedRanges`).
//
// Uncached indexes of sealed chunks are read in the same way, before any range: the operation collects its queries, and
// a job evaluates them. Outside an operation, a lookup that needs such an index fails.

/// An operation that is waiting for disk reads, with the data fetched for it so far.
struct WaitingRead: Sendable {
  var purpose: ReadJob.Purpose
  /// The value of `StorageNode.horizon` in each of its runs.
  var horizon: LSN
  var fetched = FetchedBytes(room: StorageNodeLimits.fetchedBytes)
  /// The job that it waits for, which may be `ReadQueue.indexJob`, or nil once that job has completed.
  var job: UInt64?
}

/// The reads of a node that are not finished.
struct ReadQueue: Sendable {
  /// Whether the driver performs the jobs; otherwise the node performs each of them synchronously.
  var isHandedOut = false
  var waiting: [WaitingRead] = []
  /// The jobs that the driver has not taken yet.
  var jobs: [ReadJob] = []
  var lastJob: UInt64 = 0
  /// The job that is reading indexes for a request.
  ///
  /// Other requests that need an index wait for it, because they usually need the same one, and each takes megabytes.
  var indexJob: UInt64?
  /// The request to truncate that waits for indexes.
  var truncate: (header: MessageHeader, list: TruncationList, vdl: LSN)?

  /// Returns whether a job for this operation is in progress.
  func isReading(for purpose: ReadJob.Purpose) -> Bool { waiting.contains { $0.job != nil && $0.purpose == purpose } }
}

extension StorageNode {
  /// Makes the node return its reads as jobs instead of performing them.
  ///
  /// The caller must call `nextRead` after each step of the node, and must pass every job back to `complete`.
  package mutating func handOutReads() {
    reads.isHandedOut = true
    fetched.indexes.source = .nowhere
  }

  /// Whether `nextRead` would return a job.
  package var hasReads: Bool { !reads.jobs.isEmpty }
  package mutating func nextRead() -> ReadJob? { reads.jobs.isEmpty ? nil : reads.jobs.removeFirst() }

  /// Accepts a completed read job, and runs the operations that were waiting for it.
  package mutating func complete(_ job: ReadJob, now: Instant, into out: inout [Outgoing]) {
    precondition(job.isDone, "a read job comes back before it is done")
    if reads.indexJob == job.id { reads.indexJob = nil }
    // The operation that created the job has waited longest, so it runs first.
    while let k = reads.waiting.firstIndex(where: { $0.job == job.id }) {
      let purpose = reads.waiting[k].purpose
      reads.waiting[k].job = nil
      if purpose == job.purpose { store.log.take(job, into: &reads.waiting[k].fetched) }
      resume(purpose, now: now, into: &out)
    }
  }

  private mutating func resume(_ purpose: ReadJob.Purpose, now: Instant, into out: inout [Outgoing]) {
    switch purpose {
    case .answer(let bytes):
      guard let (header, message, list) = try? Message.decodeWithList(bytes, verifying: false) else {
        preconditionFailure("a message that waits was decoded before")
      }
      attempt(purpose, into: &out) { $0.answerFromDisk(header, message, list, now: now, into: &$1) }
    case .scrub: verifyNextPlaces()
    case .truncation:
      // A list that arrived by gossip is not queued. It will be sent again, and then uses the fetched results.
      guard let (header, list, vdl) = reads.truncate.take(), admit(header, into: &out) else { return }
      receiveTruncate(header, list, vdl: vdl, into: &out)
    case .chain, .links:
      if case .chain(let group) = purpose, let i = index(of: group) { resumeRebuild(i, now: now, into: &out) }
      flushReplies(into: &out)
      // Results that are still unused belong to a removed segment or an abandoned recovery.
      reads.waiting.removeAll { $0.job == nil && $0.purpose == purpose }
    // These operations resume in `nextJob` and `tick`.
    case .folding, .versionsAhead, .repair, .coalescingForCopy: break
    }
  }

  /// Handles a request for records or pages.
  mutating func receiveReadRequest(
    _ bytes: [UInt8], _ header: MessageHeader, _ message: Message, _ list: PageList?, now: Instant,
    into out: inout [Outgoing]
  ) {
    if reads.isReading(for: .answer(bytes)) {
      // The same request is already in progress. The reader gets `busy`, so that it keeps waiting for a slow node.
      if case .readPage(let request, _, _, _) = message { reject(header, request: request, .busy, into: &out) }
    } else if reads.waiting.count < StorageNodeLimits.waitingReadsMax {
      attempt(.answer(bytes), into: &out) { $0.answerFromDisk(header, message, list, now: now, into: &$1) }
    }
  }

  private mutating func answerFromDisk(
    _ header: MessageHeader, _ message: Message, _ list: PageList?, now: Instant, into out: inout [Outgoing]
  ) {
    switch message {
    case .readPage(let request, let page, let readPoint, let requiredSCL):
      guard admit(header, request: request, into: &out) else { return }
      receiveReadPage(header, request: request, page, at: readPoint, requiredSCL: requiredSCL, into: &out)
    case .readPages(let request, let page, let count, let readPoint, let requiredSCL):
      guard admit(header, request: request, into: &out) else { return }
      receiveReadPages(
        header, request: request, page, count: Int(count), at: readPoint, requiredSCL: requiredSCL, into: &out)
    case .pull(let after, let through, let limit):
      receivePull(header, after: after, through: through, limit: limit, into: &out)
    case .pullBaseline(let cursor, let baseline, let limit):
      receivePullBaseline(header, cursor: cursor, baseline: baseline, limit: limit, held: list, now: now, into: &out)
    case .fetchPage(let request, let page, let readPoint):
      receiveFetchPage(header, request: request, page, at: readPoint, into: &out)
    default: preconditionFailure("the answer to this message needs no disk")
    }
  }

  /// Runs an operation that sends nothing.
  mutating func attempt(_ purpose: ReadJob.Purpose, horizon: LSN = .max, _ operation: (inout StorageNode) -> Void) {
    var none: [Outgoing] = []
    attempt(purpose, horizon: horizon, into: &none) { node, _ in operation(&node) }
  }

  /// Runs an operation with the data fetched for it, and queues a read job if it needs more.
  ///
  /// `firstHorizon` is used only if this is the operation's first run; later runs keep the original value.
  private mutating func attempt(
    _ purpose: ReadJob.Purpose, horizon firstHorizon: LSN = .max, into out: inout [Outgoing],
    _ operation: (inout StorageNode, inout [Outgoing]) -> Void
  ) {
    var read = WaitingRead(purpose: purpose, horizon: firstHorizon)
    if let k = reads.waiting.firstIndex(where: { $0.purpose == purpose }) {
      guard reads.waiting[k].job == nil else { return }
      read = reads.waiting.remove(at: k)
    }
    let sent = out.count
    while true {
      swap(&fetched, &read.fetched)
      horizon = read.horizon
      operation(&self, &out)
      horizon = .max
      swap(&fetched, &read.fetched)
      guard read.fetched.isLacking else { return }
      out.removeLast(out.count - sent)
      let questions = read.fetched.takeQueries()
      if !questions.isEmpty, case .answer = purpose, let other = reads.indexJob {
        read.job = other
        return reads.waiting.append(read)
      }
      var job = makeJob(for: &read, questions)
      if reads.isHandedOut {
        if !questions.isEmpty, case .answer = purpose { reads.indexJob = job.id }
        read.job = job.id
        reads.waiting.append(read)
        return reads.jobs.append(job)
      }
      job.read(from: store.log.backend)
      store.log.take(job, into: &read.fetched)
    }
  }

  /// Returns a job that evaluates the index queries or, if there are none, reads the missing disk ranges.
  private mutating func makeJob(for read: inout WaitingRead, _ questions: [IndexResults.Key]) -> ReadJob {
    reads.lastJob += 1
    if questions.isEmpty { return ReadJob(id: reads.lastJob, purpose: read.purpose, places: read.fetched.beginJob()) }
    return ReadJob(
      id: reads.lastJob, purpose: read.purpose, indexes: store.log.indexReads(for: questions),
      memory: configuration.indexMemory)
  }

  /// Removes the page slots and chunks that a background job has just freed from the data of all waiting operations.
  ///
  /// These ranges can be reused. The stale data would then fail verification, and intact data would be reported as
  /// corrupt.
  mutating func forgetFreedRanges() {
    guard configuration.plantedBug != .useStaleBytes else { return }
    for k in reads.waiting.indices {
      reads.waiting[k].fetched.forget { place in
        place.file == .log ? store.log.chunk(at: place.offset) == 0 : store.pages.isFree(at: place.offset)
      }
    }
  }
}

extension LogStore {
  /// Passes the results of a job to its operation, and caches the indexes that it has read.
  fileprivate mutating func take(_ job: ReadJob, into fetched: inout FetchedBytes) {
    guard !job.indexes.isEmpty else { return fetched.take(job) }
    for read in job.indexes {
      if take(read) { fetched.indexes.take(read) }
    }
  }
}
