import BorealisCore
import BorealisClusterModel
import BorealisSystem

extension PQSession {
  /// Runs an immediate checkpoint, and returns whether it completed in time.
  ///
  /// The call blocks for at most `timeoutMilliseconds`, and returns early once `isWanted` returns false.
  @discardableResult
  static func checkpoint(
    _ target: ConnectionTarget, _ instance: InstanceIdentifier, timeoutMilliseconds: UInt64,
    isWanted: () -> Bool = { true }
  ) -> Bool {
    let (cutter, isDone, isWritten) = (Cutter(), ThreadSignal(), ThreadSignal())
    let work = WorkerThread {
      if let session = try? PQSession(
        target, instance: instance.name, cutter: cutter, timeoutMilliseconds: timeoutMilliseconds)
      {
        if (try? session.execute("CHECKPOINT", parameters: [])) != nil { isWritten.raise() }
        session.close()
      }
      isDone.raise()
    }
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    while !isDone.wait(milliseconds: 20) {
      if SystemClock.now < deadline, isWanted() { continue }
      cutter.cut()
      break
    }
    work.join()
    return isWritten.wait(milliseconds: 0)
  }
}
