import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Reads as jobs: one mechanism for answers, folding, versions ahead of read points and the scrub.
//
// An operation takes its records and page slots from `fetched`. Where one is not there, the operation goes on only to
// name the other places that it needs: it sends nothing, stages nothing, and moves no cursor. It then waits for a
// `ReadJob`. When that has come back, the operation is run again from its beginning, with all its checks and look-ups.
// So whatever it does, it does in one step and as of that moment.
//
// The bytes of a place do not change while a record or a page version stands there. A place is written or released only
// after the background job that gave it up has ended. At that moment all who wait forget it (`forgetGivenUpPlaces`).
//
// Indexes of sealed chunks that are not in memory are read in the same way, before any place: the operation names its
// questions, and a job brings the answers. Outside of an operation a look-up that needs such an index fails.

/// An operation that has lacked bytes, and what it has of them so far.
struct WaitingRead: Sendable {
  var purpose: ReadJob.Purpose
  /// The value of `StorageNode.horizon` in each of its runs.
  var horizon: LSN
  var fetched = FetchedBytes(room: StorageNodeLimits.fetchedBytes)
  /// The job that it waits for, which may be `ReadQueue.indexJob`; nil when that has come back.
  var job: UInt64?
}

/// The reads of a node that are not finished.
struct ReadQueue: Sendable {
  /// Whether a host performs the jobs.
  ///
  /// Otherwise the node performs each at once.
  var isHandedOut = false
  var waiting: [WaitingRead] = []
  /// The jobs that the host has not taken yet.
  var jobs: [ReadJob] = []
  var lastJob: UInt64 = 0
  /// The job that reads indexes for an answer.
  ///
  /// Other answers that lack an index wait for it: they mostly lack the same one, and an index takes megabytes.
  var indexJob: UInt64?
  /// The request to truncate that waits for indexes.
  var truncate: (header: MessageHeader, list: TruncationList, vdl: LSN)?

  /// Whether a job for this operation is under way.
  func isReading(for purpose: ReadJob.Purpose) -> Bool { waiting.contains { $0.job != nil && $0.purpose == purpose } }
}

extension StorageNode {
  /// From now on the node hands its reads out as jobs.
  ///
  /// The caller asks `nextRead` after each step of the node. It gives every job back.
  package mutating func handOutReads() {
    reads.isHandedOut = true
    fetched.indexes.source = .nowhere
  }

  /// Whether `nextRead` would give a job.
  package var hasReads: Bool { !reads.jobs.isEmpty }
  /// The next read job; nil where there is none.
  package mutating func nextRead() -> ReadJob? { reads.jobs.isEmpty ? nil : reads.jobs.removeFirst() }

  /// Takes a read job back, and runs the operations that have waited for it.
  package mutating func complete(_ job: ReadJob, now: Instant, into out: inout [Outgoing]) {
    precondition(job.isDone, "a read job comes back before it is done")
    if reads.indexJob == job.id { reads.indexJob = nil }
    // The job's own operation has waited longest.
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
      // A list that came by gossip comes again, and finds its answers.
      guard let (header, list, vdl) = reads.truncate.take(), admit(header, into: &out) else { return }
      receiveTruncate(header, list, vdl: vdl, into: &out)
    case .chain, .links:
      if case .chain(let group) = purpose, let i = index(of: group) { resumeRebuild(i, now: now, into: &out) }
      flushReplies(into: &out)
      // Nobody has come for the answers: the segment, or the opener, has gone.
      reads.waiting.removeAll { $0.job == nil && $0.purpose == purpose }
    // These go on in `nextJob` and `tick`.
    case .folding, .versionsAhead, .repair, .coalescingForCopy: break
    }
  }

  /// Takes in a message whose answer is made of records or pages.
  mutating func receiveQuestion(
    _ bytes: [UInt8], _ header: MessageHeader, _ message: Message, _ list: PageList?, now: Instant,
    into out: inout [Outgoing]
  ) {
    if reads.isReading(for: .answer(bytes)) {
      // The answer comes. A reader is told so, or it would give up on a node that is merely slow.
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

  /// Runs an operation with the bytes that have come for it, and has it wait where it lacks some.
  ///
  /// - Parameter firstHorizon: counts only in the operation's first run; the later ones keep it.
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
      let questions = read.fetched.takeQuestions()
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

  /// The job that answers the questions, or without any the one that reads the places that are lacking.
  private mutating func makeJob(for read: inout WaitingRead, _ questions: [IndexAnswers.Key]) -> ReadJob {
    reads.lastJob += 1
    if questions.isEmpty { return ReadJob(id: reads.lastJob, purpose: read.purpose, places: read.fetched.beginJob()) }
    return ReadJob(
      id: reads.lastJob, purpose: read.purpose, indexes: store.log.indexReads(for: questions),
      memory: configuration.indexMemory)
  }

  /// Has all who wait forget the page slots and the chunks that a background job has just given up.
  ///
  /// Other bytes may come to stand there. The old ones would fail their check, and good data would count as damaged.
  mutating func forgetGivenUpPlaces() {
    guard configuration.plantedBug != .useStaleBytes else { return }
    for k in reads.waiting.indices {
      reads.waiting[k].fetched.forget { place in
        place.file == .log ? store.log.chunk(at: place.offset) == 0 : store.pages.isFree(at: place.offset)
      }
    }
  }
}

extension LogStore {
  /// Gives what a job has read to its operation, and keeps the indexes among it.
  fileprivate mutating func take(_ job: ReadJob, into fetched: inout FetchedBytes) {
    guard !job.indexes.isEmpty else { return fetched.take(job) }
    for read in job.indexes {
      if take(read) { fetched.indexes.take(read) }
    }
  }
}
