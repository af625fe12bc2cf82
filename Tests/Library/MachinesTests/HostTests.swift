import BorealisTestSupport
import BorealisLeadership
import BorealisSystem
import Testing

@testable import BorealisMachines

@Suite("Hosts and controls") struct HostTests {
  @Test("One host is appointed; it hands the writer over, and gets it back when the other one is lost")
  func failovers() async throws {
    try await TestMachines.with { machines in
      let hosts = [try await machines.host("one"), try await machines.host("two")]
      for _ in 0..<2 { try machines.startControl() }
      try await hosts[0].cluster.makeTable()
      try await hosts[1].cluster.insert(1)
      let assigned = try #require(machines.assignment)
      let (first, second) = assigned.host == "one" ? (hosts[0], hosts[1]) : (hosts[1], hosts[0])
      #expect(assigned.term == 1 && !second.isWriting)
      try await eventually("each host shows both instances") {
        await second.status().instances.map { $0.role + " " + $0.state.rawValue } == [
          "writer available", "reader available",
        ]
      }

      let report = try await second.failover()
      #expect(report.cause == .planned && report.newEpoch > report.oldEpoch)
      #expect(machines.assignment == WriterAssignment(term: 2, host: second.name, predecessor: first.name))
      try await first.cluster.insert(2)
      #expect(second.isWriting && !first.isWriting)

      second.vanish()
      try await first.cluster.insert(3)
      #expect(machines.assignment == WriterAssignment(term: 3, host: first.name))
      #expect(try await first.cluster.ids() == [1, 2, 3])
    }
  }

  @Test func aHostThatStopsHandsTheWriterOver() async throws {
    try await TestMachines.with { machines in
      let (first, second) = (try await machines.writingHost(), try await machines.host("two"))
      try await second.cluster.insert(1)
      try await eventually("the second host can take over") {
        first.state.withLock { $0.detector.recentStates(now: SystemClock.now) }.count(where: \.reachesQuorum) == 2
      }
      await first.stop()
      #expect(machines.assignment == WriterAssignment(term: 2, host: "two", predecessor: "one"))
      #expect(try await second.cluster.ids() == [1])
    }
  }

  @Test func onlyAMajorityOfHostsConcludesThatNoWriterCanStart() {
    var hosts = ["a", "b", "c", "application"].map { HostState(name: $0) }
    (hosts[2].reachesQuorum, hosts[3].isCandidate) = (true, false)
    #expect(ClusterHost.lackQuorum(hosts, answering: ["a", "b"]))
    #expect(!ClusterHost.lackQuorum(hosts, answering: ["a", "application"]))
    #expect(!ClusterHost.lackQuorum(hosts, answering: ["a", "b", "c"]))
    hosts[1].duty = .writes
    #expect(!ClusterHost.lackQuorum(hosts, answering: ["a", "b"]))
  }

  @Test func anApplicationThatLosesTheWritersHostClosesItsConnections() async throws {
    try await TestMachines.with { machines in
      let host = try await machines.writingHost()
      let application = try await Cluster.join("orders", nodes: machines.addresses)
      machines.atEnd { await application.stop() }
      let connection = try await application.patientWriter.connect()
      // Reports with old numbers are ignored, so the host seems silent but stays connected, as behind a partition.
      try await eventually("the application is cut off") {
        host.state.withLock { $0.report.number = 0 }
        return application.isCutOff
      }
      #expect(!connection.isUsable && application.writer.members.isEmpty)
    }
  }

  @Test func aReadThatAFailoverEndsSaysSo() async throws {
    try await TestMachines.with { machines in
      let first = try await machines.writingHost()
      try await first.cluster.patientWriter.execute("CREATE TABLE unread AS SELECT zeroblob(100000) AS v")
      let third = try await machines.host("three", isCandidate: false)
      try await eventually("the third host reads") { third.cluster.offered.contains(where: \.member.isAvailable) }
      let reading = try await third.cluster.instance(third.cluster.offered[0].member.instance).connect()
      try await reading.execute("BEGIN")
      _ = try await reading.rows("SELECT count(*) FROM t")
      let second = try await machines.host("two")
      try machines.startControl()
      first.vanish()
      try await second.cluster.insert(1)
      try await eventually("the third host follows") { try await third.cluster.ids() == [1] }
      let error = await #expect(throws: SQLError.self) { try await reading.rows("SELECT hex(v) FROM unread") }
      // A reader that is slow to follow the new writer is restarted, which ends the connection, too.
      let message = error?.message ?? ""
      let isExplained = message.contains("retry the transaction") || message.contains("; connect again")
      #expect(error?.isRetryable == true && isExplained, "\(message)")
    }
  }

  @Test func aNameThatIsInUseIsRefused() async throws {
    try await TestMachines.with { machines in
      let first = try await machines.writingHost("one")
      #expect(await refusal { _ = try await machines.host("one") }.contains("already named 'one'"))
      #expect(await refusal { _ = try await machines.host("no name") }.contains("not a valid host name"))
      try await first.cluster.insert(1)
      #expect(await first.cluster.failoverReports.isEmpty)
    }
  }

  @Test("A store that has forgotten is filled again, moves no writer, and serves the next failover")
  func forgottenStore() async throws {
    try await TestMachines.with { machines in
      let (first, second) = (try await machines.writingHost("two"), try await machines.host("one"))
      try machines.startControl()
      try await second.cluster.insert(1)
      let epoch = await first.status().epoch
      machines.store.forget()
      try await second.cluster.insert(2)
      try await eventually("the store has an appointment again") { machines.assignment != nil }
      #expect(machines.assignment?.host == "two")
      #expect(await first.status().epoch == epoch)
      first.vanish()
      try await second.cluster.insert(3)
      #expect(try await second.cluster.ids() == [1, 2, 3])
      #expect(await second.status().epoch > epoch)
    }
  }

  @Test("An application that joins writes on the writer's host, and reads its commits in its own process")
  func joining() async throws {
    try await TestMachines.with { machines in
      let host = try await machines.writingHost()
      let application = try await Cluster.join("orders", nodes: machines.addresses)
      machines.atEnd { await application.stop() }
      for id in 1...20 {
        try await application.patientWriter.execute("INSERT INTO t (id) VALUES (?)", id)
        #expect(try await application.reader.rows("SELECT max(id) FROM t")[0][0] == .integer(Int64(id)))
      }
      #expect(application.writer.currentEngine is RemoteInstance)
      let own = await application.status().instances
      #expect(own.map(\.role) == ["reader"] && own[0].queries >= 20)
      #expect(try await host.cluster.ids() == Array(1...20))
      await application.stop()
      try await host.cluster.insert(21)
    }
  }
}
