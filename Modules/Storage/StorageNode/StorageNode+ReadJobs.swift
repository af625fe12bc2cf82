import BorealisCore
import BorealisStorageBackend
import BorealisWire

// An *operation* is work that may need the disk, such as a reply or a step of coalescing. If its data has not been
// fetched, it has no effect except to queue a read job, and it runs again when that job completes; see `ReadQueue`.

extension StorageNode {
  /// Makes the node return its reads as jobs instead of performing them.
  ///
  /// The caller must call `nextRead` after each step of the node, and must pass every job back to `complete`.
  package mutating func handOutReads() { reader.reads.handOut() }

  /// Whether `nextRead` would return a job.
  package var hasReads: Bool { reader.reads.hasJobs }
  package mutating func nextRead() -> ReadJob? { reader.reads.takeJob() }

  /// Accepts a completed read job, and runs the operations that were waiting for it.
  package mutating func complete(_ job: ReadJob, now: Instant, into out: inout [Outgoing]) {
    precondition(job.isDone, "a read job comes back before it is done")
    if job.inspection != nil { return scrubber.take(job, state, &store, &reader) }
    while let purpose = reader.reads.wakeNext(after: job, &store) { resume(purpose, now: now, into: &out) }
  }

  private mutating func resume(_ purpose: ReadJob.Purpose, now: Instant, into out: inout [Outgoing]) {
    switch purpose {
    case .answer(let bytes):
      guard let (header, message, list) = try? Message.decodeWithList(bytes, verifying: false) else {
        preconditionFailure("a message that waits was decoded before")
      }
      attempt(purpose, into: &out) { $0.answerFromDisk(header, message, list, now: now, into: &$1) }
    case .scrub: scrubber.verifyNext(state, &store, &reader)
    case .truncation:
      // `pendingTruncate` is set only if the truncation list came in a `truncate` request. A list that arrived by
      // gossip is not kept: gossip will deliver it again, and the node then uses the data that this job has fetched.
      guard let (header, list, vdl) = pendingTruncate.take(), admit(header, into: &out) else { return }
      receiveTruncate(header, list, vdl: vdl, into: &out)
    case .chain, .links:
      if case .chain(let group) = purpose, let i = state.index(of: group) { resumeRebuild(i, now: now, into: &out) }
      flushReplies(into: &out)
      // Results that are still unused belong to a removed segment or an abandoned recovery.
      reader.reads.discardResults(for: purpose)
    // The operations of the following case resume in `nextJob` and `tick`.
    case .coalescing, .versionsAhead, .repair, .backupRequest, .coalescingForCopy: break
    }
  }

  /// Handles a request for records or pages.
  ///
  /// If the same request is in progress, or too many are waiting for read jobs, it is dropped, and its sender retries.
  mutating func receiveReadRequest(
    _ bytes: [UInt8], _ header: MessageHeader, _ message: Message, _ list: PageList?, now: Instant,
    into out: inout [Outgoing]
  ) {
    if reader.reads.isReading(for: .answer(bytes)) || reader.reads.isFull {
      // The sender of a `readPage` gets `busy`, so that its read does not time out while this node is only slow.
      if case .readPage(let request, _, _, _) = message { reject(header, request: request, .busy, into: &out) }
    } else {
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
      let reason = server.sendRecords(
        header, after: after, through: through, limit: limit, &state, &store, &reader, into: &out)
      if let reason { reject(header, reason, into: &out) }
    case .pullBaseline(let cursor, let baseline, let limit):
      let reason = copySource.sendPages(
        header, cursor: cursor, baseline: baseline, limit: limit, held: list, now: now, &state, store, &reader,
        into: &out)
      if let reason { reject(header, reason, into: &out) }
    case .fetchPage(let request, let page, let readPoint):
      receiveFetchPage(header, request: request, page, at: readPoint, into: &out)
    default: preconditionFailure("the answer to this message needs no disk")
    }
  }

  /// Runs an operation that sends nothing.
  mutating func attempt(_ purpose: ReadJob.Purpose, _ operation: (inout StorageNode) -> Void) {
    var none: [Outgoing] = []
    attempt(purpose, into: &none) { node, _ in operation(&node) }
  }

  /// Runs an operation with the data fetched for it, and queues a read job if it needs more.
  private mutating func attempt(
    _ purpose: ReadJob.Purpose, into out: inout [Outgoing],
    _ operation: (inout StorageNode, inout [Outgoing]) -> Void
  ) {
    guard var read = reader.reads.begin(purpose) else { return }
    let sent = out.count
    repeat {
      operation(&self, &out)
      if reader.isLacking { out.removeLast(out.count - sent) }
    } while reader.reads.endRun(&read, &store)
  }
}
