import BorealisCore
import BorealisClusterModel
import BorealisSystem

extension PQSession {
  /// Has a server write a checkpoint, as fast as it can; whether it was written in time.
  ///
  /// Blocks for `timeoutMilliseconds` at most, and no longer than it is wanted.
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
