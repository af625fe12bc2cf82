/// Decides how many threads of a mount receive requests.
///
/// A read occupies its thread until storage has answered, so reads must never occupy all threads: a commit would wait
/// behind them. However, the kernel wakes idle threads in turn, which makes many of them slower than a few. A surplus
/// thread therefore becomes a *spare*, which receives no requests until it is activated again.
struct ThreadBalance: Sendable {
  private let idleMax: Int
  private let activeMax: Int
  /// The threads that serve a request or wait for one.
  private(set) var active = 0
  private var busy = 0
  private var reading = 0

  init(idleMax: Int, activeMax: Int) { (self.idleMax, self.activeMax) = (idleMax, activeMax) }

  var isAllBusy: Bool { busy == active }
  var isAllReading: Bool { reading == active }

  /// Counts one more active thread, or returns false at the limit.
  mutating func activate() -> Bool {
    guard active < activeMax else { return false }
    active += 1
    return true
  }
  mutating func beginRequest() { busy += 1 }
  mutating func beginRead() { reading += 1 }
  mutating func endRead() { reading -= 1 }
  /// Returns whether the thread that has finished a request becomes a spare.
  mutating func endRequest() -> Bool {
    busy -= 1
    guard active - busy > idleMax else { return false }
    active -= 1
    return true
  }
}
