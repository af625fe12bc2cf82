import BorealisCore
import BorealisVolume

/// The page reads of one transaction or snapshot of the simulated database on one instance.
///
/// A snapshot here is a read of the whole database at one read point. Transactions are identified by their number in
/// `DatabaseModel`.
struct DatabaseTask {
  enum Purpose {
    /// Changes the writer's latest pages while holding the instance's only write lock.
    case transaction(DatabaseModel.Plan)
    /// Reads the whole database at one read point.
    case snapshot
  }
  let id: Int
  let peer: PeerID
  let purpose: Purpose
  /// The read point, or nil to read the writer's latest state.
  let point: LSN?
  /// The last transaction that was acknowledged or seen on this instance before the snapshot began.
  ///
  /// The snapshot must contain that transaction. The value is 0 if this task is not a snapshot.
  let floor: Int
  /// The pages to read, in ascending order; `images` has their contents at the same indexes.
  let pages: [Int]
  var images: [[UInt8]?]
  /// The number of pages that have not been read yet.
  var left: Int
  /// Whether a page read failed, so that the result cannot be checked.
  var isBroken = false
  /// The last transaction that was visible when this snapshot was first read, or nil during that first read.
  ///
  /// Some snapshots are read a second time, to check that they have not changed.
  var shown: Int?

  init(id: Int, peer: PeerID, purpose: Purpose, point: LSN?, floor: Int, pages: [Int]) {
    self.id = id
    self.peer = peer
    self.purpose = purpose
    self.point = point
    self.floor = floor
    self.pages = pages
    images = Array(repeating: nil, count: pages.count)
    left = pages.count
  }
  var isTransaction: Bool { if case .transaction = purpose { true } else { false } }
}

/// The state of the workload that uses the volume as SQLite does.
struct DatabaseWorkload {
  let model: DatabaseModel
  var tasks: [DatabaseTask] = []
  var nextTask = 1

  init(_ options: SimulationOptions) {
    model = DatabaseModel(pageCount: options.objects * options.pagesPerObject, pageSize: options.pageSize)
  }
  func index(of task: Int) -> Int? { tasks.firstIndex { $0.id == task } }
}
