public import BorealisMetadataStore
import BorealisCore
import Synchronization

/// The checks that every `MetadataStore` has to pass.
///
/// The number in a check's name refers to the contract, the list of requirements in that protocol's documentation.
///
///     @Test(arguments: MetadataStoreConformance.checks)
///     func conforms(check: MetadataStoreConformance.Check) throws { try check.run { MyStore(at: emptyPlace) } }
///
/// The checks block, and cannot simulate a power loss. A store that does not implement `change(_:)` passes those of
/// item 4.
public enum MetadataStoreConformance {
  /// Opens the store under test, which is empty when a check begins.
  ///
  /// Every call within one check must open the same stored data again, as another process would.
  public typealias Open = @Sendable () throws -> any MetadataStore

  /// One named check.
  public struct Check: Sendable, CustomStringConvertible {
    /// The name, which begins with a requirement's number if the check tests a numbered requirement of the contract.
    public let name: String
    let body: @Sendable (@escaping Open) throws -> Void

    /// Runs the check.
    ///
    /// - Throws: the reason why the store does not pass.
    public func run(_ open: @escaping Open) throws(ConformanceFailure) {
      do { try body(open) } catch { throw ConformanceFailure(check: name, reason: "\(error)") }
    }
    /// The name.
    public var description: String { name }
  }

  /// All checks.
  public static let checks: [Check] = [
    Check(name: "a volume is created once, and read as it was given", body: createsOnce),
    Check(name: "an unfinished creation is replaced, and cannot be finished then", body: replacesCreation),
    Check(name: "1 an epoch advances from the present one alone, as far as is asked", body: advances),
    Check(name: "1 no two callers get one epoch", body: racesHaveOneWinner),
    Check(name: "2 what a call has returned is there after reopening", body: resultsSurviveReopening),
    Check(name: "4 lost nodes and the format level are preserved, or refused", body: preservesChanges),
    Check(name: "4 concurrent changes do not undo each other", body: changesAreAtomic),
  ]
}

private func metadata(isBeingCreated: Bool = false, pageSize: Int = 8192) -> VolumeMetadata {
  var metadata = VolumeMetadata(
    volume: VolumeID(0xFEDC_BA98_7654_3210), epoch: VolumeEpoch(1), pageSize: pageSize, extentPages: 1024,
    groupPages: 1 << 20,
    policy: "full-and-tail", allocationLimit: 1 << 44)
  metadata.isBeingCreated = isBeingCreated
  return metadata
}

private func demandError(_ code: MetadataStoreError.Code, _ what: String, _ call: () throws -> Void) throws {
  do { try call() } catch let error as MetadataStoreError {
    return try demand(error.code == code, "\(what) should be \(code), and is: \(error)")
  }
  throw Finding("\(what) should be \(code), and succeeded")
}

private func createsOnce(_ open: MetadataStoreConformance.Open) throws {
  let store = try open()
  try demand(try store.load() == nil, "an empty store has a volume")
  try demandError(.notFound, "an epoch of no volume") { _ = try store.advanceEpoch(from: .zero) }
  try store.create(metadata())
  try demandError(.conflict, "a second volume") { try store.create(metadata(pageSize: 4096)) }
  try demand(try store.load() == metadata(), "the metadata are not as they were given")
}

private func replacesCreation(_ open: MetadataStoreConformance.Open) throws {
  let store = try open()
  try store.create(metadata(isBeingCreated: true))
  try store.create(metadata(isBeingCreated: true, pageSize: 4096))
  try demandError(.conflict, "the end of a creation that was replaced") { try store.finishCreation(at: VolumeEpoch(1)) }
  try store.finishCreation(at: VolumeEpoch(2))
  try demandError(.conflict, "a second end of the creation") { try store.finishCreation(at: VolumeEpoch(2)) }
  let found = try store.load()
  try demand(found?.pageSize == 4096 && found?.isBeingCreated == false, "the second creation does not count")
}

private func advances(_ open: MetadataStoreConformance.Open) throws {
  let store = try open()
  try store.create(metadata())
  try demand(try store.advanceEpoch(from: VolumeEpoch(1)) == VolumeEpoch(2), "epoch 2 does not follow 1")
  for stale in [1, 3] as [UInt32] {
    try demandError(.conflict, "a step from epoch \(stale) at 2") {
      _ = try store.advanceEpoch(from: VolumeEpoch(stale))
    }
  }
  try demand(
    try store.advanceEpoch(from: VolumeEpoch(2), atLeast: VolumeEpoch(9)) == VolumeEpoch(9), "it stays below `atLeast`")
  try demand(
    try store.advanceEpoch(from: VolumeEpoch(9), atLeast: VolumeEpoch(4)) == VolumeEpoch(10), "`atLeast` takes it back")
}

private func racesHaveOneWinner(_ open: @escaping MetadataStoreConformance.Open) throws {
  try open().create(metadata())
  let given = Mutex<[VolumeEpoch]>([])
  try onThreads(4) { _ in
    let store = try open()
    for _ in 0..<25 {
      do throws(MetadataStoreError) {
        let epoch = try store.advanceEpoch(from: try store.load()?.epoch ?? .zero)
        given.withLock { $0.append(epoch) }
      } catch { if error.code != .conflict { throw error } }
    }
  }
  let epochs = given.withLock { $0 }
  try demand(!epochs.isEmpty && Set(epochs).count == epochs.count, "an epoch was given twice, or none at all")
}

private func resultsSurviveReopening(_ open: MetadataStoreConformance.Open) throws {
  let (store, other) = (try open(), try open())
  try store.create(metadata(isBeingCreated: true))
  try demand(try other.load() == metadata(isBeingCreated: true), "another opening does not find the new volume")
  try store.finishCreation(at: VolumeEpoch(1))
  let epoch = try store.advanceEpoch(from: VolumeEpoch(1))
  for opened in [other, try open()] {
    let found = try opened.load()
    try demand(found?.epoch == epoch && found?.isBeingCreated == false, "another opening finds an older state")
  }
}

extension MetadataStore {
  /// Applies a change, and returns nil if the store does not support it.
  fileprivate func changeIfSupported(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata? {
    do { return try self.change(change) } catch {
      guard error.code == .unsupported else { throw error }
      return nil
    }
  }
}

private func preservesChanges(_ open: MetadataStoreConformance.Open) throws {
  let store: any MetadataStore = try open()
  var expected: VolumeMetadata = metadata()
  try store.create(expected)
  let changes: [MetadataChange] = [
    .exclude([NodeID(4), NodeID(1)]), .raise(formatLevel: 2), .exclude([NodeID(2), NodeID(4)]), .raise(formatLevel: 1),
  ]
  for change in changes {
    if let result = try store.changeIfSupported(change) {
      expected = try change.applied(to: expected, in: "the store")
      try demand(result == expected, "\(change) returns \(result), not \(expected)")
    }
    try demand(try open().load() == expected, "another opening does not find \(expected) after \(change)")
    expected.epoch = try store.advanceEpoch(from: expected.epoch)
    try demand(try open().load() == expected, "a new epoch has undone \(change)")
  }
}

private func changesAreAtomic(_ open: @escaping MetadataStoreConformance.Open) throws {
  try open().create(metadata())
  let done = Mutex<(nodes: [NodeID], epochs: [VolumeEpoch])>(([], []))
  try onThreads(4) { thread in
    let store: any MetadataStore = try open()
    for step in 0..<5 {
      let node = NodeID(UInt32(thread * 5 + step))
      do throws(MetadataStoreError) {
        if try store.changeIfSupported(.exclude([node])) != nil { done.withLock { $0.nodes.append(node) } }
        let epoch: VolumeEpoch = try store.advanceEpoch(from: try store.load()?.epoch ?? .zero)
        done.withLock { $0.epochs.append(epoch) }
      } catch { if error.code != .conflict { throw error } }
    }
  }
  let (nodes, epochs) = done.withLock { $0 }
  guard let found = try open().load() else { throw Finding("the volume has disappeared") }
  try demand(nodes.allSatisfy(found.lostNodes.contains), "a node that was recorded as lost is no longer listed")
  try demand(
    Set(epochs).count == epochs.count && epochs.allSatisfy { $0 <= found.epoch }, "a change has taken the epoch back")
}
