/// Ends the process if an internal invariant does not hold, before data is lost or a wrong page is served.
///
/// Unlike `precondition`, it also prints its message in a release build. The condition must hold whatever a peer sends
/// and whatever a disk returns, because invalid input has to produce an error instead.
///
/// - Parameter violation: what is wrong if the condition is false.
@inlinable @inline(__always)
package func ensure(_ condition: Bool, _ violation: StaticString, file: StaticString = #fileID, line: UInt = #line) {
  if !condition { reportViolation(violation, file: file, line: line) }
}

@usableFromInline @inline(never)
package func reportViolation(_ violation: StaticString, file: StaticString, line: UInt) -> Never {
  fatalError(
    "Borealis stopped to protect its data, because \(violation). Please report this bug.", file: file, line: line)
}
