import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// An operation that is waiting for disk reads, with the data fetched for it so far.
struct WaitingRead: Sendable {
  var purpose: ReadJob.Purpose
  /// The highest LSN that the operation considers, which is the same in all of its runs.
  var horizon: LSN
  var fetched: FetchedBytes
  /// The job that it waits for, which may be `ReadQueue.indexJob`, or nil once that job has completed.
  var job: UInt64?
}

/// Lets a node's *operations*, such as a reply or a step of coalescing, read the disk without blocking the node.
///
/// An operation takes its records and page slots from `fetched`. If a record or slot is missing, the operation
/// continues only to collect the other disk ranges that it needs: it sends nothing, stages nothing, and advances no
/// cursor. It then waits for a `ReadJob`. When the job completes, the operation is run again from the start, with all
/// its checks and lookups. Its effects therefore happen in one step, and are based on the node's state at that moment.
///
/// The contents of a disk range do not change while it holds a record or a page version. A range is overwritten or
/// released only after the background job that freed it has ended, and at that moment all waiting operations discard
/// their copy of that range (`forgetFreedRanges`).
///
/// Uncached indexes of sealed chunks are read in the same way, before any range: the operation collects its queries,
/// and a job evaluates them. Once the driver performs the jobs (`handOut`), a lookup outside an operation fails if it
/// needs such an index, because reading the index would block the node.
struct ReadQueue: Sendable {
  /// The data fetched for the operation that is currently running.
  var fetched: FetchedBytes = FetchedBytes(budget: 0)
  /// The highest LSN that the current operation considers.
  ///
  /// Without this bound, every run of the operation under load would find newer records that it has yet to fetch.
  private(set) var horizon: LSN = .max
  /// Whether the driver performs the jobs; otherwise the node performs each of them synchronously.
  private var isHandedOut: Bool = false
  /// Whether the scrubber's jobs bypass all caches.
  var scrubsDevice: Bool = false
  private var waiting: [WaitingRead] = []
  /// The jobs that the driver has not taken yet.
  private var jobs: [ReadJob] = []
  private var lastJob: UInt64 = 0
  /// The job that is reading indexes for a *request*, which is an operation that replies to a message (`.answer`).
  ///
  /// Other requests that need an index wait for it, because they usually need the same index, and each copy of an index
  /// takes megabytes of memory.
  private var indexJob: UInt64?
  private let (fetchedBytes, waitingReadsMax): (Int, Int)

  init(limits: StorageNodeLimits) { (fetchedBytes, waitingReadsMax) = (limits.fetchedBytes, limits.waitingReadsMax) }

  var hasJobs: Bool { !jobs.isEmpty }
  /// Whether too many requests are waiting; the node's own operations do not count, because they can wait indefinitely.
  var isFull: Bool {
    waiting.count >= waitingReadsMax
      && waiting.count { if case .answer = $0.purpose { true } else { false } } >= waitingReadsMax
  }
  /// Returns whether a job for this operation is in progress.
  func isReading(for purpose: ReadJob.Purpose) -> Bool { waiting.contains { $0.job != nil && $0.purpose == purpose } }

  /// Leaves all further jobs to the driver, which gets them from `takeJob`.
  mutating func handOut() {
    isHandedOut = true
    fetched.indexes.source = .nowhere
  }
  mutating func takeJob() -> ReadJob? { jobs.isEmpty ? nil : jobs.removeFirst() }

  /// Begins a run of an operation, or returns nil if the operation is still waiting for a job.
  ///
  /// The caller must run the operation and call `endRun`, and repeat both for as long as that returns true.
  /// `firstHorizon` is used only if this is the operation's first run; later runs keep the original value.
  mutating func begin(_ purpose: ReadJob.Purpose, horizon firstHorizon: LSN = .max) -> WaitingRead? {
    var read = WaitingRead(purpose: purpose, horizon: firstHorizon, fetched: FetchedBytes(budget: fetchedBytes))
    if let k = waiting.firstIndex(where: { $0.purpose == purpose }) {
      guard waiting[k].job == nil else { return nil }
      read = waiting.remove(at: k)
    }
    beginRun(&read)
    return read
  }
  private mutating func beginRun(_ read: inout WaitingRead) {
    swap(&fetched, &read.fetched)
    horizon = read.horizon
  }

  /// Ends a run, and creates a job for any data that it lacked.
  ///
  /// - Returns: Whether the job was performed synchronously, in which case the next run has begun.
  mutating func endRun(_ read: inout WaitingRead, _ store: inout NodeStore) -> Bool {
    horizon = .max
    swap(&fetched, &read.fetched)
    guard read.fetched.isLacking else { return false }
    let queries = read.fetched.takeQueries()
    if !queries.isEmpty, case .answer = read.purpose, let other = indexJob {
      read.job = other
      waiting.append(read)
      return false
    }
    var job = makeJob(for: &read, queries, store)
    job.readsDevice = scrubsDevice && read.purpose == .scrub
    if isHandedOut {
      if !queries.isEmpty, case .answer = read.purpose { indexJob = job.id }
      read.job = job.id
      waiting.append(read)
      jobs.append(job)
      return false
    }
    job.read(from: store.log.backend)
    store.log.take(job, into: &read.fetched)
    beginRun(&read)
    return true
  }

  /// Returns a job that evaluates the index queries or, if there are none, reads the missing disk ranges.
  private mutating func makeJob(
    for read: inout WaitingRead, _ queries: [IndexResults.Key], _ store: borrowing NodeStore
  ) -> ReadJob {
    lastJob += 1
    if queries.isEmpty {
      return ReadJob(id: lastJob, purpose: read.purpose, places: read.fetched.beginJob(), store.configuration.limits)
    }
    return ReadJob(
      id: lastJob, purpose: read.purpose, indexes: store.log.indexReads(for: queries),
      store.configuration)
  }

  /// Returns the job for a step of a `FilePass`, which is already done unless the driver performs the jobs.
  mutating func inspect(_ inspection: FileInspection, _ store: borrowing NodeStore) -> ReadJob {
    lastJob += 1
    var job = ReadJob(id: lastJob, purpose: .scrub, places: [], store.configuration.limits)
    (job.inspection, job.readsDevice) = (inspection, true)
    if isHandedOut { jobs.append(job) } else { job.read(from: store.log.backend) }
    return job
  }

  /// Ends the wait of the next operation that depends on a completed job, and returns it; nil if none is left.
  ///
  /// The operation that created the job is returned first, because it has waited longest.
  mutating func wakeNext(after job: ReadJob, _ store: inout NodeStore) -> ReadJob.Purpose? {
    if indexJob == job.id { indexJob = nil }
    guard let k = waiting.firstIndex(where: { $0.job == job.id }) else { return nil }
    waiting[k].job = nil
    if waiting[k].purpose == job.purpose { store.log.take(job, into: &waiting[k].fetched) }
    return waiting[k].purpose
  }

  /// Drops the fetched data of an operation that will not run again.
  mutating func discardResults(for purpose: ReadJob.Purpose) {
    waiting.removeAll { $0.job == nil && $0.purpose == purpose }
  }

  /// Drops an operation, including the results of its job in progress.
  mutating func cancel(_ purpose: ReadJob.Purpose) { waiting.removeAll { $0.purpose == purpose } }

  /// Makes all waiting operations repeat their index queries after the log has lost records.
  ///
  /// The earlier results may still list those records.
  mutating func forgetIndexResults() {
    for k in waiting.indices { waiting[k].fetched.indexes = IndexResults(from: .jobs) }
  }

  /// Removes the page slots and chunks that a background job has just freed from the data of all waiting operations.
  ///
  /// These ranges can now be reused for other records or pages. An operation that looked for the new contents in its
  /// old copy of a range would fail to verify them, and would report an intact disk as corrupt.
  mutating func forgetFreedRanges(_ store: borrowing NodeStore) {
    guard store.configuration.plantedBug != .useStaleBytes else { return }
    for k in waiting.indices {
      waiting[k].fetched.forget { place in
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
