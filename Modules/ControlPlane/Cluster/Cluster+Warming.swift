import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem

// A new reader warms its cache while it is available, so no operation waits for that. The reader endpoint only prefers
// other readers meanwhile. Warming is not listed in `activities`, because the service waits for those to end.
extension Cluster {
  func beginWarming(_ run: InstanceRun) {
    // The scaler of a serverless instance would mistake warming for demand.
    guard let bounds = members.first(where: { $0.run == run })?.scaler.bounds, bounds.lowerBound == bounds.upperBound
    else { return }
    warmingEngine(of: run)?.warmCache(among: members.count { $0.role == .reader })
  }
  private func warmingEngine(of run: InstanceRun) -> (any CacheWarmingEngineInstance)? {
    host.engine(of: run)?.unwrapped(as: (any CacheWarmingEngineInstance).self)
  }
  /// Updates the routing and posts an event for each reader that has begun or ended warming.
  func noteWarming() {
    for i in members.indices where members[i].role == .reader && members[i].state == .available {
      let bytes = members[i].run.flatMap(warmingEngine)?.warmingBytes
      let (name, since) = (members[i].identifier, members[i].warmingSince)
      guard (bytes == nil) != (since == nil) else { continue }
      members[i].warmingSince = bytes == nil ? nil : SystemClock.now
      directory.setWarming(name, bytes != nil)
      Task { [directory] in await directory.awaitRouters() }
      if let bytes {
        post(
          .readerWarming,
          "reader \(name) is warming its cache with \(bytes >> 20) MiB, so the reader endpoint prefers other readers",
          fields: [.instance: name.name, .bytes: "\(bytes)"])
      } else if let since {
        let seconds = SystemClock.now.nanoseconds(since: since) / 1_000_000_000
        post(.readerWarmed, "reader \(name) has ended warming after \(seconds) s", fields: [.instance: name.name])
      }
    }
  }
}
