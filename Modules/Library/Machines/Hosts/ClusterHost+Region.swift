import Borealis
import BorealisLeadership
import BorealisSystem

// A host that is part of a Region of a global database.
extension ClusterHost {
  /// The addresses at which other Regions reach the hosts of this one, sorted.
  var regionAddresses: [String] {
    let own = state.withLock { $0.report.region }
    let all = [own] + watch.hosts.filter { $0.report.state.name != name }.map(\.report.region)
    return Set(all.compactMap { $0?.name == own?.name ? $0?.address : nil }).sorted()
  }
  /// The reason not to open the volume if another host belongs to a Region but this host does not; nil otherwise.
  ///
  /// If this host ran the writer, its commits would be neither replicated nor subject to the recovery point objective.
  var regionMismatch: String? {
    let other = watch.hosts.first { $0.report.region != nil && link.rpc.transport.isListening($0.peer) }?.report
    guard region == nil, let other, let name = other.region?.name else { return nil }
    return "host \(other.state.name) is part of Region '\(name)'; start this host with --region \(name) too"
  }
}
