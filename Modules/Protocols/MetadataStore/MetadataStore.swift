import BorealisCore

/// The control plane's record of a volume, with its layout, which is fixed at creation, and its volume epoch.
public struct VolumeMetadata: Sendable, Hashable {
  /// The volume.
  public var volume: VolumeID
  /// The highest epoch that has been issued.
  public var epoch: VolumeEpoch
  /// The page size in bytes.
  public var pageSize: Int
  /// The number of pages in an extent, the unit in which objects are assigned to protection groups.
  public var extentPages: Int
  /// The number of pages in a protection group.
  public var groupPages: Int
  /// Name of the replication policy.
  public var policy: String
  /// LSN allocation limit (LAL), in records.
  public var allocationLimit: UInt64
  /// Whether the creation is unfinished, in which case the volume has no data and the next writer creates it again.
  public var isBeingCreated = false
  /// The active format level, which is at least 1.
  ///
  /// Nothing that needs a higher level is sent or stored for this volume.
  public var formatLevel = 1
  /// The storage nodes that an operator has declared lost, in ascending order.
  public var lostNodes: [NodeID] = []

  /// Creates metadata.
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

/// Stores the metadata of one volume, which is needed to create and open it, but not for reads or commits.
///
/// No acknowledged commit depends on the store. If it is restored to an older state and issues an epoch again, the
/// storage nodes reject that epoch and recovery requests a higher one.
///
/// ## Contract
///
/// 1. `advanceEpoch` is a compare-and-swap. Of several callers with the same `from`, one gets `from.next` (or
///    `atLeast`, if that is higher), and the others get `.conflict`.
/// 2. A change is durable when its call returns.
/// 3. Calls may block, and never run on Swift's cooperative pool.
/// 4. `change` is atomic with respect to all other calls, and the store preserves every field of its result, including
///    `formatLevel` and `lostNodes`. A store that cannot do that throws `.unsupported` and changes nothing.
public protocol MetadataStore: Sendable {
  /// Returns the metadata, or nil if no volume has been created.
  func load() throws(MetadataStoreError) -> VolumeMetadata?
  /// Records a new volume, and throws `.conflict` if one exists.
  ///
  /// If the existing volume still has `isBeingCreated` set, the call replaces its metadata instead of throwing. It also
  /// increments the stored epoch, so that the earlier creator's `finishCreation` fails.
  func create(_ metadata: VolumeMetadata) throws(MetadataStoreError)
  /// Clears `isBeingCreated`, and throws `.conflict` if the epoch differs or the creation is already finished.
  func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError)
  /// Advances the volume epoch from `from` to `from.next` and returns it, as the first step of recovery.
  func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch
  /// Advances the epoch to at least `atLeast`, for when the storage nodes know epochs that the store has lost.
  ///
  /// The default advances one epoch at a time, each with a compare-and-swap.
  func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch
  /// Replaces the metadata with the result of `change.applied(to:in:)`, and returns that result.
  ///
  /// Borealis calls it to record lost storage nodes and to raise the format level. A store can implement the three
  /// mandatory changes with it too. The default throws `.unsupported`, so only the storage nodes record lost nodes,
  /// and a format level that is kept in the metadata cannot be raised.
  func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata
}

extension MetadataStore {
  /// Calls `advanceEpoch(from:)` until the epoch is high enough, and throws `.conflict` if another caller intervenes.
  public func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    var epoch = try advanceEpoch(from: from)
    while epoch < atLeast { epoch = try advanceEpoch(from: epoch) }
    return epoch
  }
  /// Throws `.unsupported`.
  public func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
    throw MetadataStoreError(
      .unsupported, "\(Self.self) does not implement `change(_:)`",
      advice: "implement that requirement of MetadataStore, with exactly its signature")
  }
}

/// A failure of a metadata store or a cluster store.
public struct MetadataStoreError: Error, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Sendable, Hashable {
    /// Another caller changed the metadata first; load it again.
    case conflict
    /// The store cannot be reached or written now.
    case unavailable
    /// What is stored cannot be read.
    case corrupt
    /// There is no such volume.
    case notFound
    /// The store does not implement `MetadataStore.change(_:)`.
    case unsupported
  }
  /// The kind.
  public let code: Code
  /// A human-readable description of the cause.
  public let detail: String
  /// What to do about it, where that is known.
  public let advice: String?
  /// The stored format level if it is higher than this release supports; otherwise nil.
  ///
  /// The code is then `.corrupt`, but the data is intact, and a later release can open it.
  public internal(set) var unsupportedFormatLevel: Int?
  /// Creates an error.
  public init(_ code: Code, _ detail: String, advice: String? = nil) {
    self.advice = advice
    self.code = code
    self.detail = detail
  }
  /// Whether the same call may succeed later.
  public var isRetryable: Bool { code == .unavailable || code == .conflict }
  /// A one-line message with the cause.
  public var description: String {
    unsupportedFormatLevel == nil ? "volume metadata: \(code.rawValue): \(detail)" : detail
  }
}
