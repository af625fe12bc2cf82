import Borealis
import BorealisClusterDirectory

// Adds and removes the readers of auto scaling, whose hosts are then placed like those of other instances.
extension PlacementPlan {
  /// A leaving reader stays until its number of clients is known and zero, but no longer than the upper bound.
  private static let leavingTime: ClosedRange<Duration> = .seconds(10) ... .seconds(900)

  mutating func scaleReaders(of cluster: ClusterRecord, _ placement: inout ClusterPlacement) {
    guard cluster.readerScaling != nil, let model = cluster.instances.first(where: { !$0.isDeleting }) else {
      return placement.scaledReaders = []
    }
    guard placement.activity == .running, let demand = view.readerDemands[cluster.id] else { return }
    placement.scaledReaders.removeAll { reader in
      let time = demand.unused.contains(reader.id) ? Self.leavingTime.lowerBound : Self.leavingTime.upperBound
      return reader.leavingSince.map { $0 + time.nanoseconds <= view.now } == true
    }
    let count: Int = cluster.servingInstances.count - 1
    if demand.readers > count {
      let fitting: Int = model.grantedMemory == 0 ? .max : catalog.unusedMemory() / model.grantedMemory
      let reached: Int = count + addReaders(demand.readers - count, newAtMost: fitting, to: cluster, &placement)
      if reached > count { post("The readers are scaled from \(count) to \(reached)", "notification", of: cluster) }
      guard reached < demand.readers, placement.lacksReaders != true else { return }
      placement.lacksReaders = true
      return post("Auto scaling adds no further reader, because the memory budget is used up", "failure", of: cluster)
    }
    placement.lacksReaders = nil
    let newest = placement.scaledReaders.lastIndex { $0.leavingSince == nil && $0.id != placement.writer }
    guard demand.readers < count, let newest else { return }
    placement.scaledReaders[newest].leavingSince = view.now
    post("The readers are scaled from \(count) to \(count - 1)", "notification", of: cluster)
  }

  /// Takes leaving readers back before it adds new ones, and returns the number of both.
  private func addReaders(_ wanted: Int, newAtMost: Int, to cluster: ClusterRecord, _ placement: inout ClusterPlacement)
    -> Int
  {
    let readers: [ClusterPlacement.ScaledReader] = placement.scaledReaders
    let leaving = readers.indices.filter { readers[$0].leavingSince != nil }.prefix(wanted)
    for index in leaving { placement.scaledReaders[index].leavingSince = nil }
    let free: [Int] = ManagedNetwork.scaledHosts.filter { !readers.map(\.host).contains($0) }
    let hosts = free.prefix(max(0, min(newAtMost, wanted - leaving.count)))
    // A host derives the reader's address from the end of this name.
    placement.scaledReaders += hosts.map {
      .init(id: "\(cluster.id)-auto-\($0 - ManagedNetwork.scaledHosts.lowerBound + 1)", host: $0)
    }
    return leaving.count + hosts.count
  }
}

extension ClusterRecord {
  /// The instances that get new clients, including the writer and the readers of auto scaling.
  var servingInstances: [(id: String, host: Int)] {
    instances.filter { !$0.isDeleting }.map { ($0.id, $0.host) }
      + (placement?.scaledReaders ?? []).filter { $0.leavingSince == nil }.map { ($0.id, $0.host) }
  }
}
