import BorealisCore
import BorealisStorageBackend

/// What read jobs have brought for one operation of a node, and which places it still lacks.
///
/// The stores take records, page slots and the answers of indexes from here. They verify records and slots as if they
/// came from the disk.
package struct FetchedBytes: Sendable {
  /// What an operation finds for a place.
  enum Found {
    /// Its bytes stand in this range of `bytes`.
    case bytes(Range<Int>)
    /// The disk could not read it.
    case failure(StorageBackendError)
    /// It is not here. The next job reads it, and the operation is run again.
    case lacking
    /// It is not here, and no job may bring more: the store reads it from the disk at once.
    case noRoom
  }

  /// The places that jobs were asked for, ascending, and where each begins in `bytes`.
  private var pieces: [(place: DiskRange, at: Int)] = []
  private(set) var bytes: [UInt8] = []
  /// Why pieces could not be read, by where they begin in `bytes`; only looked up in, never iterated.
  private var failures: [Int: StorageBackendError] = [:]
  /// The places that this run of the operation has not found.
  private var lacking: [DiskRange] = []
  /// How many more bytes may be named.
  private var room: Int
  var indexes: IndexAnswers

  /// With no `room` nothing is ever lacking: the stores read the disk themselves.
  package init(room: Int) {
    self.room = room
    indexes = IndexAnswers(from: room > 0 ? .jobs : .disk)
  }

  /// Whether this run of the operation has missed a place, or the answer of an index.
  ///
  /// Then it only names places, and nothing that it makes counts.
  var isLacking: Bool { !lacking.isEmpty || !indexes.lacking.isEmpty }
  /// Whether the operation has named as many bytes as it may hold in memory.
  var isFull: Bool { room <= 0 }

  /// Looks a place up, and names it for the next job where it is not here.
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
    guard !isFull else { return isLacking ? .lacking : .noRoom }
    room -= place.length
    lacking.append(place)
    return .lacking
  }

  /// Returns the questions to indexes that are lacking, for a job.
  ///
  /// Places that were named beside them are forgotten, since the answers may show that others are needed.
  mutating func takeQuestions() -> [IndexAnswers.Key] {
    guard !indexes.lacking.isEmpty else { return [] }
    for place in lacking { room += place.length }
    lacking.removeAll()
    defer { indexes.lacking = [] }
    return indexes.lacking
  }

  /// Returns the places that are lacking, for a job.
  ///
  /// The operation must not run before `take` has that job.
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

  /// Takes in what the job for the places of `beginJob` has read.
  mutating func take(_ job: ReadJob) {
    for failure in job.failures { failures[bytes.count + failure.at] = failure.error }
    if bytes.isEmpty { bytes = job.bytes } else { bytes += job.bytes }
  }

  /// Forgets the places that were given up, whether their job has come back or not.
  mutating func forget(where isGivenUp: (DiskRange) -> Bool) { pieces.removeAll { isGivenUp($0.place) } }
}
