import Synchronization

/// Remembers the last result of a pure function.
///
/// This avoids parsing `cluster.json` again, which a running cluster reads every second and which rarely changes.
package final class LastResult<Input: Equatable & Sendable, Output: Sendable>: Sendable {
  private let last = Mutex<(input: Input, output: Output)?>(nil)

  package init() {}

  /// Returns the remembered result if it is for `input`, and otherwise the result of `compute`.
  package func value<Failure>(for input: Input, _ compute: () throws(Failure) -> Output) throws(Failure) -> Output {
    if let last = last.withLock({ $0 }), last.input == input { return last.output }
    let output = try compute()
    last.withLock { $0 = (input, output) }
    return output
  }
}
