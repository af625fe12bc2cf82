import BorealisCore

/// What the control plane knows of a volume: its shape, fixed at creation, and its volume epoch.
public struct VolumeMetadata: Sendable, Hashable {
  /// The volume.
  public var volume: VolumeID
  /// The highest epoch that anybody was given.
  public var epoch: VolumeEpoch
  /// Bytes of a page.
  public var pageSize: Int
  /// Pages of an extent, the unit in which objects are assigned to protection groups.
  public var extentPages: Int
  /// Pages of a protection group.
  public var groupPages: Int
  /// Name of the replication policy.
  public var policy: String
  /// LSN allocation limit (LAL), in records.
  public var allocationLimit: UInt64
  /// Whether its first group has no members yet: nothing was written, and who finds it so creates it anew.
  public var isBeingCreated = false
  /// The active format level, from 1.
  ///
  /// Nothing that needs a higher level is sent or stored for this volume.
  public var formatLevel = 1

  /// Makes metadata.
  public init(
    volume: VolumeID, epoch: VolumeEpoch, pageSize: Int, extentPages: Int, groupPages: Int, policy: String,
    allocationLimit: UInt64
  ) {
    self.volume = volume
    self.epoch = epoch
    self.pageSize = pageSize
    self.extentPages = extentPages
    self.groupPages = groupPages
    self.policy = policy
    self.allocationLimit = allocationLimit
  }
}

/// Where cluster metadata lives: asked when a volume is created or opened, never on the data path (I15).
///
/// Contract:
/// 1. `advanceEpoch` is a compare-and-swap: of several callers with the same `from`, one gets `from.next` (or
///   `atLeast`, where that is higher), the others `.conflict`.
/// 2. What a call returned is durable.
/// 3. Calls may block; they never run on Swift's pool.
///
/// No acknowledged commit rests on this. A store that was put back to an older state gives epochs out again; the
/// storage nodes refuse them, and the opener asks for a higher one.
public protocol MetadataStore: Sendable {
  /// The metadata of `volume`; nil where there is none.
  func load() throws(MetadataStoreError) -> VolumeMetadata?
  /// Records a new volume; `.conflict` where there is one, unless its creation was not finished: then the shape is the
  /// new one, and the epoch the next, so that whoever was at it cannot finish.
  func create(_ metadata: VolumeMetadata) throws(MetadataStoreError)
  /// Ends `isBeingCreated`; `.conflict` where the epoch is another one, or the creation was finished.
  func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError)
  /// Step 1 of recovery (protocol §6): epoch `from` becomes `from.next`, which is returned.
  func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch
  /// The same, but the new epoch is not below `atLeast`: storage nodes know of epochs that the store has forgotten.
  ///
  /// The default takes one step after the other, each a compare-and-swap.
  func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch
}

extension MetadataStore {
  /// Calls `advanceEpoch(from:)` until the epoch is high enough: `.conflict` where somebody else comes in between.
  public func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    var epoch = try advanceEpoch(from: from)
    while epoch < atLeast { epoch = try advanceEpoch(from: epoch) }
    return epoch
  }
}

/// What went wrong at the metadata store.
public struct MetadataStoreError: Error, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Sendable, Hashable {
    /// Somebody else was first: load again.
    case conflict
    /// The store cannot be reached or written now.
    case unavailable
    /// What is stored cannot be read.
    case corrupt
    /// There is no such volume.
    case notFound
  }
  /// The kind.
  public let code: Code
  /// For people.
  public let detail: String
  /// What to do about it, where that is known.
  public let advice: String?
  /// The stored format level if it is higher than this release supports; otherwise nil.
  ///
  /// The code is then `.corrupt`, but the data is intact, and a later release can open it.
  public internal(set) var unsupportedFormatLevel: Int?
  /// Makes an error.
  public init(_ code: Code, _ detail: String, advice: String? = nil) {
    self.advice = advice
    self.code = code
    self.detail = detail
  }
  /// Whether the same call may succeed later.
  public var isRetryable: Bool { code == .unavailable || code == .conflict }
  /// One line for people.
  public var description: String {
    unsupportedFormatLevel == nil ? "volume metadata: \(code.rawValue): \(detail)" : detail
  }
}
