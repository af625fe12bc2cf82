import Synchronization

/// A Boolean that several threads or tasks share.
public final class Flag: Sendable {
  private let value: Atomic<Bool>

  /// Creates a flag, which is off by default.
  public init(_ isOn: Bool = false) { value = Atomic(isOn) }

  /// The current value.
  public var isOn: Bool {
    get { value.load(ordering: .acquiring) }
    set { value.store(newValue, ordering: .releasing) }
  }
}
