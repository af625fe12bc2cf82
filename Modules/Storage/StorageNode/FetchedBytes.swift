import BorealisCore
import BorealisStorageBackend

/// The data that read jobs have fetched for one operation of a node, and the disk ranges that it still needs.
///
/// The log store and the page store take records, page slots and the results of queries on chunk indexes from here.
/// They verify records and slots as if they had read them from the disk. An operation, such as a reply or a step of
/// coalescing, is run again after each read job until nothing is missing; see `ReadQueue`.
package struct FetchedBytes: Sendable {
  /// The result of looking up a disk range.
  enum Found {
    /// The data is in this range of `bytes`.
    case bytes(Range<Int>)
    /// Reading the range has failed.
    case failure(StorageBackendError)
    /// The range has not been fetched.
    ///
    /// The next job reads it if the memory budget allows, and the operation is run again.
    case lacking
    /// The range has not been fetched and the memory budget is exhausted, so the store must read it synchronously.
    case overBudget
  }

  /// The requested disk ranges in ascending order, each with its offset in `bytes`.
  private var pieces: [(place: DiskRange, at: Int)] = []
  private(set) var bytes: [UInt8] = []
  /// Read errors by offset in `bytes`.
  ///
  /// The dictionary must not be iterated, because its random order would make simulation runs irreproducible.
  private var failures: [Int: StorageBackendError] = [:]
  /// The disk ranges that were missing in the current run of the operation.
  private var lacking: [DiskRange] = []
  /// The remaining memory budget, in bytes.
  private var budget: Int
  var indexes: IndexResults

  /// Creates an empty buffer with a budget of `budget` bytes; with a budget of 0, the stores read synchronously.
  package init(budget: Int) {
    self.budget = budget
    indexes = IndexResults(from: budget > 0 ? .jobs : .disk)
  }

  /// Whether a disk range or an index result was missing in the current run of the operation.
  ///
  /// Such a run only collects the ranges that it needs, and its results must be discarded.
  var isLacking: Bool { !lacking.isEmpty || !indexes.lacking.isEmpty }
  /// Whether the memory budget is exhausted.
  var isFull: Bool { budget <= 0 }

  /// Looks up a disk range, and adds it to the next job if it has not been fetched and the budget allows.
  mutating func find(_ place: DiskRange) -> Found {
    var (low, high) = (0, pieces.count)
    while low < high {
      let middle = (low + high) / 2
      if pieces[middle].place < place { low = middle + 1 } else { high = middle }
    }
    if low < pieces.count, pieces[low].place == place {
      let at = pieces[low].at
      return failures[at].map { .failure($0) } ?? .bytes(at..<(at + place.length))
    }
    // If other data is missing, this run's results will be discarded, so a synchronous read would be wasted.
    guard !isFull else { return isLacking ? .lacking : .overBudget }
    budget -= place.length
    lacking.append(place)
    return .lacking
  }

  /// Returns the index queries for the next job.
  ///
  /// If there are any queries, the list of missing disk ranges is cleared, because the queries' results may show that
  /// different ranges are needed.
  mutating func takeQueries() -> [IndexResults.Key] {
    guard !indexes.lacking.isEmpty else { return [] }
    for place in lacking { budget += place.length }
    lacking.removeAll()
    defer { indexes.lacking = [] }
    return indexes.lacking
  }

  /// Returns the missing disk ranges for the next job, sorted and without duplicates.
  ///
  /// The operation must not run again until that job has been passed to `take`.
  mutating func beginJob() -> [DiskRange] {
    var places: [DiskRange] = []
    swap(&places, &lacking)
    places.sort()
    var kept = 0
    var at = bytes.count
    let hadPieces = !pieces.isEmpty
    pieces.reserveCapacity(pieces.count + places.count)
    for k in places.indices where kept == 0 || places[kept - 1] != places[k] {
      places[kept] = places[k]
      pieces.append((places[k], at))
      at += places[k].length
      kept += 1
    }
    places.removeLast(places.count - kept)
    if hadPieces { pieces.sort { $0.place < $1.place } }
    return places
  }

  /// Stores the result of the job that has read the ranges from `beginJob`.
  mutating func take(_ job: ReadJob) {
    for failure in job.failures { failures[bytes.count + failure.at] = failure.error }
    if bytes.isEmpty { bytes = job.bytes } else { bytes += job.bytes }
  }

  /// Discards the disk ranges that the stores have freed, whether or not their read job has completed.
  ///
  /// A freed range can be reused for other data, which would make the fetched bytes outdated.
  mutating func forget(where isFreed: (DiskRange) -> Bool) { pieces.removeAll { isFreed($0.place) } }
}
