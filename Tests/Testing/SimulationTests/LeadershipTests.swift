import BorealisCore
import BorealisLeadership
import Testing

private func state(_ name: String, _ appointment: WriterAssignment?, _ change: (inout HostState) -> Void = { _ in })
  -> HostState
{
  var state = HostState(name: name)
  (state.appointment, state.reachesQuorum) = (appointment, true)
  change(&state)
  return state
}
private func at(_ milliseconds: UInt64) -> Instant { Instant.zero.advanced(byMilliseconds: milliseconds) }
private let first = WriterAssignment(term: 1, host: "a")

/// A control that has heard hosts a, b and c for two seconds, of which a writes.
private struct Control {
  var arbiter = FailoverPolicy(now: .zero)
  var time: UInt64 = 0

  init() {
    arbiter.read(first, now: .zero)
    #expect(hear(["a", "b", "c"].map { state($0, first) { $0.hearsWriter = true } }, for: 2000) == nil)
  }
  /// Hears these states ten times a second, until the time is over or the arbiter proposes something.
  mutating func hear(_ states: [HostState], for milliseconds: UInt64) -> FailoverPolicy.Proposal? {
    for _ in 0..<milliseconds / 100 {
      time += 100
      for state in states { arbiter.roll.hear(state, now: at(time)) }
      if let proposal = arbiter.decide(now: at(time)) { return proposal }
    }
    return nil
  }
}

@Suite struct ArbiterTests {
  private let orphans = [state("b", first), state("c", first)]
  private let witnesses = ["b", "c"].map { state($0, first) { $0.hearsWriter = true } }

  @Test("the first host is the candidate of the best tier, once hosts have had time to name an appointment")
  func firstAppointment() {
    var control = Control()
    control.arbiter = FailoverPolicy(now: at(control.time))
    control.arbiter.read(nil, now: at(control.time))
    let hosts = [
      state("a", nil), state("b", nil) { ($0.tier, $0.isCandidate) = (0, false) }, state("c", nil) { $0.tier = 0 },
    ]
    #expect(control.hear(hosts, for: 2000) == nil)
    #expect(control.hear(hosts, for: 100)?.appointment == WriterAssignment(term: 1, host: "c"))
  }

  @Test("a host that nobody hears is replaced after 1.2 s, and later where only a minority says so")
  func silence() {
    var (control, minority) = (Control(), Control())
    #expect(control.hear(orphans, for: 1100) == nil)
    let proposal = control.hear(orphans, for: 100)
    #expect(proposal?.reason == .silent && proposal?.expected == first)
    #expect(proposal?.appointment == WriterAssignment(term: 2, host: "b"))
    #expect(minority.hear([orphans[0]], for: 1700) == nil)
    #expect(minority.hear([orphans[0]], for: 100)?.reason == .silent)
  }

  @Test("a host that others hear is replaced after half a minute")
  func unreachable() {
    var control = Control()
    #expect(control.hear(witnesses, for: 31_000) == nil)
    #expect(control.hear(witnesses, for: 200)?.reason == .unreachable)
  }

  @Test("a control that was cut off or paused does not count that time", arguments: [false, true])
  func absence(isPaused: Bool) {
    var control = Control()
    if isPaused { control.time += 60_000 } else { #expect(control.hear([], for: 60_000) == nil) }
    #expect(control.hear(orphans, for: 1100) == nil)
    #expect(control.hear(orphans, for: 300)?.reason == .silent)
  }

  @Test("a host that does not learn the appointment holds no failover up")
  func deafBystander() {
    var control = Control()
    #expect(control.hear([orphans[0], state("c", nil) { $0.reachesQuorum = false }], for: 1200)?.reason == .silent)
  }

  @Test("an end is acted on at once, but not when it is old and others hear the host again")
  func end() {
    var control = Control()
    control.arbiter.roll.noteEnd(of: "a")
    var late = control
    #expect(control.hear(witnesses, for: 100)?.reason == .ended)
    late.arbiter.loseStore()
    #expect(late.hear(witnesses, for: 5000) == nil)
    late.arbiter.read(first, now: at(late.time))
    #expect(late.hear(witnesses, for: 5000) == nil)
  }

  @Test("a host without a quorum is replaced 3 s after another one has a quorum")
  func cutOff() {
    var control = Control()
    let lacking = ["a", "b", "c"].map { state($0, first) { $0.reachesQuorum = false } }
    #expect(control.hear(lacking, for: 10_000) == nil)
    #expect(control.hear([lacking[0]] + orphans, for: 2900) == nil)
    #expect(control.hear([lacking[0]] + orphans, for: 100)?.reason == .cutOff)
  }

  @Test("a host that has failed gets 3 s with the store, and is appointed again where there is no other")
  func failure() {
    var control = Control()
    let failed = [state("a", first) { $0.duty = .failed }]
    control.arbiter.loseStore()
    #expect(control.hear(failed, for: 10_000) == nil)
    control.arbiter.read(first, now: at(control.time))
    #expect(control.hear(failed, for: 2900) == nil)
    #expect(control.hear(failed, for: 100)?.appointment == WriterAssignment(term: 2, host: "a"))
  }

  @Test("when the engine fails on every host, the writer moves less and less often")
  func engineFailures() throws {
    var (control, current, delays) = (Control(), first, [UInt64]())
    for _ in 0..<7 {
      let start = control.time
      let states = ["a", "b", "c"].map { name in
        state(name, current) { if name == current.host { ($0.duty, $0.engineFailed) = (.failed, true) } }
      }
      let proposal = control.hear(states, for: 60_000)
      current = try #require(proposal).appointment
      control.arbiter.read(current, now: at(control.time))
      delays.append((control.time - start) / 1000)
    }
    #expect(delays == [3, 3, 12, 12, 12, 48, 48])
  }

  @Test("a store that has forgotten gets the same appointment back")
  func forgotten() {
    var control = Control()
    control.arbiter.read(nil, now: at(control.time))
    let proposal = control.hear([state("a", first)], for: 100)
    #expect(proposal?.reason == .forgotten && proposal?.expected == nil && proposal?.appointment == first)
  }
}

@Suite struct HostRollTests {
  @Test("only a higher appointment is taken in")
  func highestAppointment() {
    var roll = FailureDetector(now: .zero)
    roll.hear(state("b", WriterAssignment(term: 2, host: "b")), now: at(1))
    roll.learn(first, now: at(2))
    roll.learn(nil, now: at(3))
    #expect(roll.appointment?.term == 2 && roll.appointedAt == at(1))
  }

  @Test("hosts are heard in the order of their names, until they are silent, end or are forgotten")
  func hearing() {
    var roll = FailureDetector(now: .zero)
    for name in ["d", "b", "a", "c"] { roll.hear(state(name, first), now: .zero) }
    roll.noteEnd(of: "b")
    for name in ["a", "c"] { roll.forget(name) }
    #expect(roll.recentStates(now: at(1199)).map(\.name) == ["a", "d"])
    #expect(roll.hearsWriter(now: at(1199)) && !roll.hearsWriter(now: at(1200)))
    #expect(roll.silence(of: "b", now: at(100)) == nil)
  }

  @Test("a successor waits until its predecessor follows, is silent, or has had ten seconds")
  func handover() {
    let next = WriterAssignment(term: 2, host: "b", predecessor: "a")
    var roll = FailureDetector(now: .zero)
    roll.hear(state("a", next) { $0.duty = .changes }, now: .zero)
    #expect(!roll.isToWrite("b", now: at(1000)) && !roll.isToWrite("a", now: at(1000)))
    #expect(roll.isToWrite("b", now: at(1200)))
    roll.hear(state("a", next) { $0.duty = .changes }, now: at(9900))
    #expect(!roll.isToWrite("b", now: at(9900)) && roll.isToWrite("b", now: at(10_000)))
    roll.hear(state("a", next), now: at(9950))
    #expect(roll.isToWrite("b", now: at(9950)))
  }
}

/// The lease of one of the hosts a, b and c, of which a is assigned the writer.
private struct Holder {
  var (detector, lease): (FailureDetector, WriterLease)
  var time: UInt64 = 0

  init(_ name: String = "a") {
    (detector, lease) = (FailureDetector(now: .zero), WriterLease(host: name, now: .zero))
    run(for: 2000, hearing: ["a", "b", "c"], store: true, nodes: true)
  }
  var serves: Bool { at(time) < lease.servesUntil }
  mutating func run(for milliseconds: UInt64, hearing hosts: [String] = [], store: Bool = false, nodes: Bool = false) {
    for _ in 0..<milliseconds / 100 {
      time += 100
      for host in hosts { detector.hear(state(host, first), now: at(time)) }
      if store { lease.read(first, startedAt: at(time), detector) }
      lease.tick(detector, nodesAgree: nodes, now: at(time))
    }
  }
}

@Suite struct WriterLeaseTests {
  @Test("the store, the nodes or all other hosts are each enough to keep the writer", arguments: 0..<3)
  func evidence(kind: Int) {
    var holder = Holder()
    holder.run(for: 60_000, hearing: kind == 0 ? ["b", "c"] : [], store: kind == 1, nodes: kind == 2)
    #expect(holder.serves && !holder.lease.isExpired)
  }

  @Test("a writer in a minority is cut off after 4 s, until it reaches the nodes again")
  func partition() {
    var holder = Holder()
    holder.run(for: 3900, hearing: ["b"])
    #expect(holder.serves)
    holder.run(for: 100, hearing: ["b"])
    #expect(!holder.serves && holder.lease.isExpired)
    holder.run(for: 100, nodes: true)
    #expect(holder.serves)
  }

  @Test("a suspended host delays statements until it has new evidence, and is not cut off", arguments: [false, true])
  func suspension(hasStore: Bool) {
    var holder = Holder()
    holder.time += 60_000
    #expect(!holder.serves)
    holder.run(for: 100, hearing: ["b", "c"], nodes: true)
    #expect(!holder.serves && !holder.lease.isExpired)
    holder.run(for: hasStore ? 100 : 1500, store: hasStore, nodes: true)
    #expect(holder.serves)
  }

  @Test("another host is cut off when it cannot reach the writer's host, whatever else it reaches")
  func otherHost() {
    var holder = Holder("b")
    holder.run(for: 10_000, hearing: ["a"])
    #expect(!holder.lease.isExpired && !holder.serves)
    holder.run(for: 4000, hearing: ["c"], store: true, nodes: true)
    #expect(holder.lease.isExpired)
  }
}

@Suite struct RoleControllerTests {
  private func primary(_ change: (inout RoleController.Region) -> Void = { _ in }) -> RoleController.Inputs {
    var (inputs, region) = (RoleController.Inputs(first), RoleController.Region())
    (region.role, region.term) = (.primary, 7)
    change(&region)
    inputs.region = region
    return inputs
  }

  @Test("a writer carries on under its next assignment, but not after a term that it has missed")
  func missedTerm() {
    var role = RoleController(host: "a")
    #expect(role.step(.init(first), now: .zero) == .promote)
    role.finish(now: .zero)
    #expect(role.step(.init(WriterAssignment(term: 2, host: "a")), now: .zero) == nil)
    #expect(role.step(.init(WriterAssignment(term: 4, host: "a")), now: .zero) == .demote(isGraceful: false))
  }

  @Test("the delay doubles up to 16 s while the engine does not start")
  func backoff() {
    var (role, time, starts) = (RoleController(host: "a"), UInt64(0), [UInt64]())
    while starts.count < 8 {
      if role.step(.init(first), now: at(time)) == .promote {
        starts.append(time)
        role.finish(failing: .engine, now: at(time))
      }
      #expect(role.duty == .failed && role.hasEngineFailed)
      time += 500
    }
    #expect(starts == [0, 500, 1500, 3500, 7500, 15_500, 31_500, 47_500])
  }

  @Test("a primary that starts alone writes after 3 s with a warning, or waits", arguments: [false, true])
  func unconfirmedPrimary(waits: Bool) {
    var role = RoleController(host: "a")
    let alone = primary { $0.waitsForSecondary = waits }
    #expect(role.step(alone, now: .zero) == .open)
    role.finish(now: .zero)
    #expect(role.step(alone, now: at(2900)) == nil)
    #expect(role.step(alone, now: at(3000)) == (waits ? nil : .promote) && role.isUnconfirmed(now: at(3000)))
    let confirmed = primary { ($0.waitsForSecondary, $0.hasCheckedAll) = (waits, true) }
    #expect(role.step(confirmed, now: at(3100)) == (waits ? .promote : nil) && !role.isUnconfirmed(now: at(3100)))
  }

  @Test("a waiting primary reports no failure, and writes once an operator has confirmed it")
  func confirmedPrimary() {
    var role = RoleController(host: "a")
    #expect(role.step(primary(), now: .zero) == .open)
    role.finish(now: .zero)
    #expect(role.step(primary(), now: at(600_000)) == nil && role.duty == .changes)
    role.confirm()
    #expect(role.step(primary(), now: at(600_001)) == .promote)
  }

  @Test("a primary that is behind a secondary stops its writer at once, and starts none")
  func primaryBehind() {
    var (role, behind) = (RoleController(host: "a"), primary { $0.isBehind = true })
    role.confirm()
    for (inputs, action) in [
      (primary(), RoleController.Action.open), (primary(), .promote), (behind, .demote(isGraceful: false)),
      (behind, .open),
    ] {
      #expect(role.step(inputs, now: .zero) == action)
      role.finish(now: .zero)
    }
    behind.region?.waitsForSecondary = false
    #expect(role.step(behind, now: at(600_000)) == nil && role.duty == .changes)
  }

  @Test("a failover within a running primary Region does not wait for a secondary")
  func hostFailoverInRegion() {
    var (role, inputs) = (RoleController(host: "b"), primary())
    inputs.hasWriterElsewhere = true
    #expect(role.step(inputs, now: .zero) == nil)
    (inputs.assignment, inputs.hasWriterElsewhere) = (WriterAssignment(term: 2, host: "b"), false)
    #expect(role.step(inputs, now: at(1)) == .open)
    role.finish(now: at(1))
    #expect(role.step(inputs, now: at(2)) == .promote)
  }
}
