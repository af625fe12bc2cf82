import BorealisClusterDirectory
import BorealisMachines

/// What a service tells the services of other Regions, its *peers*, and what they store of it.
struct PeerRecord: Codable, Equatable, Sendable {
  /// The service's own clusters that are members of global clusters.
  var clusters: [ClusterRecord] = []
  /// The global clusters that the service knows; `Catalog.peers` does not keep them.
  var globalClusters: [GlobalClusterRecord] = []
  /// The CA certificate of the service's database servers.
  var authority: String?
}

// Global clusters that span several services. The services need no agreement, because each fact has one owner, from
// which the others copy it. The service that created a global cluster, its *home*, owns its name and its settings. Each
// service owns its own members. The volumes record which member is the primary, and the latest term counts.
extension Catalog {
  /// Returns a cluster of this service, or else a peer's member of a global cluster.
  package func member(id: String) -> ClusterRecord? {
    cluster(id: id) ?? peer(owning: id).flatMap { peers?[$0]?.clusters.first { $0.id == id } }
  }
  /// Returns the Region of the peer that has a cluster.
  func peer(owning id: String) -> String? { peers?.first { $0.value.clusters.contains { $0.id == id } }?.key }

  /// The facts that this service shares with its peers.
  var shared: PeerRecord {
    let own: [ClusterRecord] = globalClusters.flatMap(\.members).compactMap(cluster(id:)).map { cluster in
      var cluster: ClusterRecord = cluster
      (cluster.pendingPassword, cluster.annotations, cluster.backtracks) = (nil, Annotations(), [])
      return cluster
    }
    return PeerRecord(clusters: own, globalClusters: globalClusters)
  }

  /// Replaces what this catalog has copied from the peer of a Region; an empty record stands for a former peer.
  ///
  /// Of two services that have both adopted a global cluster, the one with `winsTies` remains its home.
  mutating func merge(_ peer: PeerRecord, from region: String, winsTies: Bool = false) {
    var stored = PeerRecord(
      clusters: peer.clusters.filter { cluster(id: $0.id) == nil },
      authority: peer.authority ?? peers?[region]?.authority)
    for var global in peer.globalClusters where global.home == nil {
      guard !globalClusters.contains(where: { $0.id != global.id && $0.identifier == global.identifier }) else {
        continue
      }
      let index: Int? = globalClusters.firstIndex { $0.id == global.id }
      (global.home, global.members) = (region, index.map { globalClusters[$0].members } ?? [])
      if let index {
        let yields: Bool = globalClusters[index].isAdopted == true && (global.isAdopted == nil || !winsTies)
        if globalClusters[index].home != nil || yields { globalClusters[index] = global }
      } else {
        globalClusters.append(global)
      }
    }
    globalClusters = globalClusters.compactMap { known in
      var global: GlobalClusterRecord = known
      let theirs: GlobalClusterRecord? = peer.globalClusters.first { $0.id == known.id }
      let hasOwnMember: Bool = known.members.contains { cluster(id: $0) != nil }
      if known.home == region, theirs == nil {
        guard hasOwnMember else { return nil }
        (global.home, global.isAdopted) = (nil, true)
      }
      var listed: [String] = (theirs?.members ?? []).filter(stored.clusters.map(\.id).contains)
      // A primary that has disappeared stays listed as failed, because no secondary accepts writes until a failover.
      if hasOwnMember, var lost = peers?[region]?.clusters.first(where: { $0.id == known.members.first }),
        !listed.contains(lost.id)
      {
        (lost.failure, lost.commands) = ("its service no longer lists it", [])
        stored.clusters.append(lost)
        listed.append(lost.id)
      }
      global.members.removeAll { self.peer(owning: $0) == region && !listed.contains($0) }
      global.members += listed.filter { !known.members.contains($0) }
      return global
    }
    peers = (peers ?? [:]).merging([region: stored]) { $1 }
    followPrimaries()
  }

  /// Returns whether a failover could discard commits that its requester did not expect.
  ///
  /// A service may be down for a long time before it carries a request out, while another Region accepts writes.
  func isFailoverOutdated(of cluster: ClusterRecord, now: UInt64) -> Bool {
    guard let expires = cluster.replication?.failoverExpires else { return false }
    return now > expires || globalCluster(of: cluster)?.members.first != cluster.replication?.failoverFrom
  }
  /// Makes the primary that the volumes name the first member of each global cluster, and lets it replicate.
  mutating func followPrimaries() {
    for (index, global) in globalClusters.enumerated() where global.members.count > 1 {
      let members: [ClusterRecord] = global.members.compactMap(member(id:))
      let latest: RegionHost.Summary.Primary? = members.compactMap(\.placement?.primary).max()
      guard let primary = members.first(where: { $0.region == latest?.region }) ?? members.first else { continue }
      globalClusters[index].members = [primary.id] + global.members.filter { $0 != primary.id }
      if primary.replication == nil { update(cluster: primary.id) { $0.replication = .init(databaseID: primary.id) } }
    }
  }
}

extension PlacementPlan {
  /// Records where other Regions reach a cluster's hosts, and which Region its volume names as the primary.
  func noteRegion(_ placement: inout ClusterPlacement) {
    for (index, host) in placement.hosts.enumerated() {
      guard let summary = view.report(of: host)?.ports?.region else { continue }
      placement.hosts[index].regionAddress = summary.address
      placement.primary = [placement.primary, summary.primary].compactMap(\.self).max()
    }
  }
}
