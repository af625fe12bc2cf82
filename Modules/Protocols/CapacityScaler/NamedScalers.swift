import BorealisClusterModel
import BorealisCore
import Synchronization

/// The scalers that a program has registered, which `BuiltInScalers` converts to and from their names.
package enum NamedScalers {
  package static let capacity = Mutex<[String: any CapacityScaler]>([:])
  package static let readers = Mutex<[String: any ReaderScaler]>([:])
}

struct NamedScaler: CapacityScaler {
  let name: String
  var base: any CapacityScaler
  var bounds: ClosedRange<InstanceCapacity> { base.bounds }
  var initial: InstanceCapacity { base.initial }
  mutating func capacity(for instance: InstanceLoad, in cluster: ClusterLoad, now: Instant) -> InstanceCapacity {
    base.capacity(for: instance, in: cluster, now: now)
  }
}

struct NamedReaderScaler: ReaderScaler {
  let name: String
  var base: any ReaderScaler
  var bounds: ClosedRange<Int> { base.bounds }
  mutating func readers(for cluster: ClusterLoad, now: Instant) -> Int { base.readers(for: cluster, now: now) }
}
