import BorealisCore
import Synchronization
import Testing

@testable import BorealisPostgreSQL

/// What the process with the storage gets of the processors.
@Suite struct ProcessorShareTests {
  @Test func aGreaterShareIsGivenBackForTenMinutesWhenAServerGivesNoAnswer() {
    final class Written: Sendable {
      let values = Mutex<[Int]>([])
    }
    let written = Written()
    let share = ProcessorShare { nice in written.values.withLock { $0.append(nice) } }
    func minute(_ minutes: UInt64) -> Instant { Instant.zero.advanced(byMilliseconds: minutes * 60_000) }
    share.reset(now: minute(1))
    share.set(-5, now: minute(1))
    share.set(-5, now: minute(2))
    share.reset(now: minute(3))
    share.reset(now: minute(4))
    share.set(-5, now: minute(12))
    #expect(written.values.withLock { $0 } == [-5, 0])
    share.set(-5, now: minute(13))
    #expect(written.values.withLock { $0 } == [-5, 0, -5])
  }
}
