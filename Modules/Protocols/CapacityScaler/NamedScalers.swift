import BorealisClusterModel
import BorealisCore
import Synchronization

/// The scalers that a program has registered, which `BuiltInScalers` converts to and from their names.
package enum NamedScalers {
  package static let capacity = Mutex<[String: any CapacityScaler]>([:])
  package static let readers = Mutex<[String: any ReaderScaler]>([:])

  /// Gives a custom scaler the name of the first registered one that `matches` it, if there is one.
  package static func naming(_ scaler: any CapacityScaler, matches: (Any, Any) -> Bool) -> any CapacityScaler {
    let names = capacity.withLock { $0 }.filter { matches($0.value, scaler) }.keys
    guard BuiltInScalers.name(of: scaler) == nil, let name = names.min() else { return scaler }
    return NamedScaler(name: name, base: scaler)
  }
  package static func naming(_ scaler: any ReaderScaler, matches: (Any, Any) -> Bool) -> any ReaderScaler {
    let names = readers.withLock { $0 }.filter { matches($0.value, scaler) }.keys
    guard BuiltInScalers.name(of: scaler) == nil, let name = names.min() else { return scaler }
    return NamedReaderScaler(name: name, base: scaler)
  }
}

extension BuiltInScalers {
  /// Returns the text of a scaler if it can be parsed again, which that of a custom instance class cannot.
  package static func storedText(of scaler: any CapacityScaler) -> String? {
    name(of: scaler).flatMap { (try? capacity(named: $0)) == nil ? nil : $0 }
  }
}

struct NamedScaler: CapacityScaler {
  let name: String
  var base: any CapacityScaler
  var bounds: ClosedRange<InstanceCapacity> { base.bounds }
  var initial: InstanceCapacity { base.initial }
  var problem: (reason: String, remedy: String)? { base.problem }
  mutating func capacity(for instance: InstanceLoad, in cluster: ClusterLoad, now: Instant) -> InstanceCapacity {
    base.capacity(for: instance, in: cluster, now: now)
  }
}

struct NamedReaderScaler: ReaderScaler {
  let name: String
  var base: any ReaderScaler
  var bounds: ClosedRange<Int> { base.bounds }
  var problem: (reason: String, remedy: String)? { base.problem }
  mutating func readers(for cluster: ClusterLoad, now: Instant) -> Int { base.readers(for: cluster, now: now) }
}
