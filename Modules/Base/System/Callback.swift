/// A function that any thread may set or read.
///
/// Use this instead of a `Guarded` or a `Mutex` of a function type. Swift wraps a function in two more calls each time
/// generic code passes it as `inout`, so every `withLock` would add wrappers to the stored function, until a call
/// overflows the stack.
package final class Callback<Function: Sendable>: Sendable {
  /// Generic code passes this struct instead of the function, so the function is never wrapped.
  private struct Slot: Sendable {
    var function: Function?
  }
  private let slot: Guarded<Slot>

  package init(_ function: Function? = nil) { slot = Guarded(Slot(function: function)) }

  /// The function, or nil if there is none.
  package var current: Function? {
    get { slot.withLock { $0.function } }
    set { slot.withLock { $0.function = newValue } }
  }
  /// Removes the function and returns it, so that only one caller gets it.
  package func take() -> Function? { slot.withLock { $0.function.take() } }
}
