#if MySQL
  import Borealis
  import Testing

  @testable import BorealisMySQL

  @Suite("Replication from an external source")
  struct ExternalSourceTests {
    private let failed = SourceRecord(.failed, problem: "earlier", canSkip: true)

    @Test func whatWasNotRunningNeverStarts() {
      for stored in [SourceRecord.stopped, failed] {
        for rewind in [nil] + Rewind.allCases {
          for skipsStart in [nil, false, true] {
            let decision = SourceStart(stored: stored, rewind: rewind, skipsStart: skipsStart).decision
            #expect(decision.record == stored && decision.ending == nil)
          }
        }
      }
    }

    @Test(arguments: [SourceRecord.running, nil])
    func onlyALiveCopyContinuesAfterARewind(stored: SourceRecord?) {
      #expect(SourceStart(stored: stored).decision.record == .running)
      for rewind in Rewind.allCases {
        for skipsStart in [nil, false, true] {
          let decision = SourceStart(stored: stored, rewind: rewind, skipsStart: skipsStart).decision
          let isLive = rewind == .restore && skipsStart == false
          #expect((decision.record == .running) == isLive && (decision.ending == nil) == isLive)
        }
      }
      #expect(SourceStart(stored: stored, rewind: .restore, skipsStart: true).decision.record == .stopped)
      #expect(SourceStart(stored: stored, rewind: .restore).decision.record.state == .failed)
    }

    @Test func aCopyContinuesWhatTheUserHasStartedOnIt() {
      #expect(SourceStart(stored: .running, skipsStart: true).decision.record == .running)
      #expect(SourceStart(stored: nil, skipsStart: true).decision.record == .stopped)
    }

    @Test func aStopThatTheUserDidNotCallForIsAFailure() {
      #expect(SourceStart(signOfStop: "a sign").decision.record.problem.contains("a sign"))
    }

    @Test func theRecordFollowsTheThreads() {
      var status = SourceStatus(name: "old:3306", receiver: .connecting, isApplying: true, receiverError: "error 2003")
      #expect(status.record(after: .stopped) == .running)
      #expect(status.replication(stored: .running).state == .retrying)
      status.receiver = .stopped
      #expect(status.record(after: .running).state == .failed && !status.record(after: .running).canSkip)
      // `STOP REPLICA` leaves the last error of a connection attempt.
      status.isApplying = false
      #expect(status.record(after: .running) == .stopped)
      #expect(status.record(after: failed) == failed)
      status.applierError = 1062
      #expect(status.record(after: .stopped) == .stopped)
      let record = status.record(after: .running)
      #expect(record.canSkip && record.problem.contains("1062"))
      #expect(status.replication(stored: .running).state == .retrying)
      #expect(status.replication(stored: record).state == .failed)
    }

    @Test func aCutoverIsAnOwnChangeOfAReplicatedTableAfterTheLastReplicatedChange() {
      var search = CutoverSearch(ownServer: 1)
      search.add(changeOf: "shop.t", by: 1)
      #expect(!search.hasReplicatedChanges)
      // The first of these servers is the cluster's identity before a backtrack.
      search.add(changeOf: "own.t", by: 2)
      search.add(changeOf: "shop.t", by: 3)
      search.add(changeOf: "own.t", by: 1)
      #expect(search.table == nil)
      search.add(changeOf: "shop.t", by: 1)
      #expect(search.table == "shop.t")
      search.add(changeOf: "shop.u", by: 3)
      #expect(search.table == nil)
    }
  }
#endif
