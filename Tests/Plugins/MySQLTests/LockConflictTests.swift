#if MySQL
  import Borealis
  import Testing

  @testable import BorealisMySQL

  @Suite("Sessions that block a reader's replication")
  struct LockConflictTests {
    /// Observes the reader four times a second, and returns when each session is ended.
    ///
    /// `blockers` gets the time and the sessions that were ended so far.
    private func endings(
      seconds: Double = 20, lag: Double = .infinity, _ blockers: (Double, [Int64: Double]) -> [Blocker]
    ) -> [Int64: Double] {
      var (conflicts, ended) = (LockConflicts(), [Int64: Double]())
      func instant(_ time: Double) -> Instant { Instant(nanoseconds: UInt64(time * 1e9)) }
      for time in stride(from: 0, through: seconds, by: 0.25) {
        let found = blockers(time, ended)
        for one in conflicts.observe(found, at: instant(time), behindSince: instant(max(0, time - lag))) {
          #expect(ended.updateValue(time, forKey: one.session) == nil)
        }
      }
      return ended
    }

    @Test func allHoldersAreEndedOnceAfterFiveSeconds() {
      #expect(endings { _, _ in [Blocker(session: 1), Blocker(session: 2), Blocker(session: 2)] } == [1: 5, 2: 5])
    }

    @Test func aShorterWaitEndsNobody() {
      #expect(endings { time, _ in time < 5 ? [Blocker(session: 1)] : [] } == [:])
    }

    @Test func waitsDoNotAddUpWhileTheReaderKeepsUp() {
      #expect(endings(lag: 4) { time, _ in [Blocker(session: Int64(time / 4))] } == [:])
    }

    @Test func theLagOfABusyReaderIsNotBlamedOnABriefLock() {
      #expect(endings { time, _ in time > 17 ? [Blocker(session: 1)] : [] } == [:])
    }

    @Test func eachSessionOfASeriesHasItsOwnTime() {
      let ended = endings { _, ended in ended.count < 2 ? [Blocker(session: Int64(ended.count))] : [] }
      #expect(ended == [0: 5, 1: 10.25])
    }

    @Test func theShortLocksOfOneSessionAddUp() {
      #expect(endings(seconds: 7) { time, _ in (3..<4).contains(time) ? [] : [Blocker(session: 1)] } == [1: 6.25])
    }

    @Test func aSeriesOfBriefSessionsIsEndedAtTheTotalLimit() {
      #expect(endings { time, _ in [Blocker(session: Int64(time * 2))] } == [40: 20])
    }

    @Test func aSessionThatWaitsForTheHolderIsKept() {
      let ended = endings { _, ended in
        ended.isEmpty ? [Blocker(session: 1, isCertain: false, seconds: 99), Blocker(session: 2)] : []
      }
      #expect(ended == [2: 5])
    }

    @Test func theOldestSuspectIsEndedAloneEvenIfItIsSlowToEnd() {
      let suspects = [(1, 30.0), (2, 40)].map { Blocker(session: $0, isCertain: false, seconds: $1) }
      #expect(endings { time, _ in time < 15 ? suspects : time < 15.5 ? [suspects[0]] : [] } == [2: 5])
      #expect(endings { _, ended in suspects.filter { ended[$0.session] == nil } } == [2: 5, 1: 6])
    }

    @Test func theStatusOfInnoDBClearsOnlySessionsWhoseLocksAreAllListed() {
      func transaction(_ session: Int, heap: Int, ending: String = "") -> String {
        """

        ---TRANSACTION (0x7f00), ACTIVE 9 sec
        MariaDB thread id \(session), OS thread handle 1, query id 2 127.0.0.1 admin
        TABLE LOCK table `main`.`t` trx id 0 lock mode IS
        RECORD LOCKS space id 5 page no 3 n bits 320 index PRIMARY of table `main`.`t` trx id 0 lock mode S
        Record lock, heap no \(heap) PHYSICAL RECORD: n_fields 4; compact format; info bits 0
        \(ending)
        """
      }
      let list =
        transaction(1, heap: 4) + transaction(11, heap: 41)
        + transaction(2, heap: 5, ending: "10 LOCKS PRINTED FOR THIS TRX: SUPPRESSING FURTHER PRINTS")
      func cleared(_ status: String) -> [Int64] {
        [1, 11, 2, 3].filter { Blocker(session: $0, record: "5:3:4").isCleared(by: status) }
      }
      #expect(cleared("TRANSACTIONS" + list + "END OF INNODB MONITOR OUTPUT") == [11])
      #expect(cleared("TRANSACTIONS" + list) == [])
    }
  }

  @Suite("The connections of clients and of the cluster")
  struct ConnectionLimitTests {
    private func limits(_ parameters: [String: String]) -> [String?] {
      let capacity = InstanceClass.localSmall.capacity
      let all = ServerSettings(flavor: .mysql, isReader: false, bounds: capacity...capacity).configured(parameters)
      return [all["max_connections"], all["max_user_connections"]]
    }

    @Test func theReserveIsAddedToEveryValidLimit() {
      let clients = InstanceClass.localSmall.capacity.connectionsMax
      #expect(limits([:]) == ["\(clients + 36 + 160)", "\(clients)"])
      #expect(limits(["max_connections": "1K"]) == ["1184", "1024"])
      #expect(limits(["max_connections": "100000", "max_user_connections": "3"]) == ["100000", "3"])
      #expect(limits(["max_connections": "-7"]) == ["-7", nil])
    }
  }
#endif
