public import BorealisClusterModel
import BorealisCore

/// The scaler for an instance of a fixed class, whose capacity changes only when the class is modified.
public struct ProvisionedScaler: CapacityScaler, Hashable {
  /// The class.
  public let instanceClass: InstanceClass
  /// Creates the scaler of a class.
  public init(_ instanceClass: InstanceClass) { self.instanceClass = instanceClass }
  /// A range that contains only the capacity of the class.
  public var bounds: ClosedRange<InstanceCapacity> { instanceClass.capacity...instanceClass.capacity }
  /// The class's capacity.
  public var initial: InstanceCapacity { instanceClass.capacity }
  /// The class's capacity, whatever the load.
  public mutating func capacity(for _: InstanceLoad, in _: ClusterLoad, now _: Instant) -> InstanceCapacity {
    instanceClass.capacity
  }
}

extension CapacityScaler where Self == ProvisionedScaler {
  /// A provisioned instance of a class.
  public static func provisioned(_ instanceClass: InstanceClass) -> ProvisionedScaler {
    ProvisionedScaler(instanceClass)
  }
}
