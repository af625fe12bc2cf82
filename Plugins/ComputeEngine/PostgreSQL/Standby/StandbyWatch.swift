import BorealisComputeEngine
import BorealisCore

/// Decides from which server a standby streams, what its status says, and whether it may be promoted.
///
/// The watch has no clock and does no I/O except through a `StandbyWorld`. It stores what it has seen before it lets
/// the standby stream, reports a state or gives a verdict. PostgreSQLStandby.md explains why its memory is enough.
struct StandbyWatch {
  /// An uninterrupted connection to one server in one role, during which that server's history can only grow.
  private struct Run {
    let host: StandbySource.Host
    var last: SourceAnswer.Server
    /// The result of the comparison, or nil if one is due.
    var comparison: WALComparison?
    /// Why the standby's server cannot stream from it.
    var failure: String?
  }
  private typealias Answer = (host: StandbySource.Host, answer: SourceAnswer)
  static let copyRemedy: String = "stop the cluster, and start it with `borealis up DIRECTORY --copy-again`"

  private let title: String
  private let hosts: [StandbySource.Host]
  private var memory: StandbyMemory = StandbyMemory()
  /// The memory that is durable, or nil until it has been loaded.
  private var stored: StandbyMemory?
  private var run: Run?
  /// The server from which the standby may stream.
  private var upstream: StandbySource.Host?
  /// The standby's last WAL, for as long as none can arrive.
  private var tail: WALTail?
  private var previous: StandbyReplay?
  private var lag: StandbyLag = StandbyLag()

  init(title: String, hosts: [StandbySource.Host]) { (self.title, self.hosts) = (title, hosts) }

  // MARK: Following

  /// Asks the source and the standby's server once, acts on their answers, and returns the state of the replication.
  mutating func step(in world: some StandbyWorld) -> ExternalReplication {
    // The source can be replaced while it hangs, so no stream begins until it has answered.
    world.admit(upstream, mayConnect: false)
    // The source is asked first, so that the WAL that it writes meanwhile does not count as lag.
    let answers: [Answer] = search(in: world)
    let server: StandbyServerAnswer = world.askServer()
    let isStreaming: Bool = server.replay?.isStreaming == true
    if !isStreaming, upstream != nil {
      if let reason = world.log.finalError { run?.failure = reason }
      if previous?.isStreaming == true { run?.comparison = nil }
    }
    var result: ExternalReplication = ExternalReplication(.source, name: title, state: .retrying)
    var mayConnect: Bool = false
    do {
      if let (host, answer) = answers.last, isFollowed(answer) {
        try remember([(host, answer)], server, in: world)
        try compare(in: world)
        upstream = judge(server, in: world, into: &result) ? host : nil
        mayConnect = upstream != nil && !isStreaming
      } else {
        try remember(answers, server, in: world)
        // A source that shuts down refuses connections while it still sends its last WAL.
        if server.replay.map({ !$0.isStreaming }) ?? world.log.wasKeptOut { upstream = nil }
        let reasons: String = answers.map(Self.describe).joined(separator: "; ")
        result.problem = "the source cannot be queried (\(reasons)); check it, or correct --standby-of"
      }
    } catch {
      upstream = nil
      result.problem = "the source could not be checked (\((error as? SQLError)?.message ?? "\(error)"))"
    }
    if case .refusing(let reason) = server { (result.state, result.problem) = (.failed, reason) }
    if let reason = failure(in: world) {
      (upstream, mayConnect) = (nil, false)
      result.problem =
        "it has stopped (\(reason)); the data and the backup are kept. To follow again, \(Self.copyRemedy)"
      (result.state, result.lagBytes, result.lagMilliseconds) = (.failed, nil, nil)
    }
    previous = server.replay
    if upstream != nil { tail = nil }
    world.admit(upstream, mayConnect: mayConnect)
    return result
  }

  /// Asks the hosts until one can be followed, beginning with the one that was followed last.
  private func search(in world: some StandbyWorld) -> [Answer] {
    var answers: [Answer] = []
    for host in hosts.filter({ $0 == run?.host }) + hosts.filter({ $0 != run?.host }) {
      let answer: SourceAnswer = world.ask(host)
      answers.append((host, answer))
      if isFollowed(answer) { break }
    }
    return answers
  }
  private func isFollowed(_ answer: SourceAnswer) -> Bool {
    if case .server(let server) = answer { server.isPrimary || hosts.count == 1 } else { false }
  }
  private static func describe(_ one: Answer) -> String {
    switch one.answer {
    case .server: "\(one.host) is a standby"
    case .refusing(let reason), .changing(let reason), .silent(let reason): reason
    }
  }
  private func failure(in world: some StandbyWorld) -> String? {
    stored?.divergence?.reason ?? world.deadEnd ?? run?.failure
  }

  /// Describes the replication from a server that has answered, and returns whether the standby may stream from it.
  private mutating func judge(
    _ server: StandbyServerAnswer, in world: some StandbyWorld, into result: inout ExternalReplication
  ) -> Bool {
    guard let run, run.comparison == .same || run.comparison == .removed else {
      result.problem = "the source is a standby that has less WAL than this one; check its own replication"
      return false
    }
    if let replay = server.replay { lag.measure(run.last.position, replay, at: world.now, into: &result) }
    let obstacle: String? =
      StandbySource.isSelected(by: run.last.synchronousNames)
      ? StandbySource.synchronousProblem : world.isShortOfSpace ? "the disk is nearly full; free some space" : nil
    if let obstacle {
      (result.state, result.problem) = (.failed, "it is suspended, because \(obstacle)")
      return false
    }
    guard let replay = server.replay else {
      result.state = .unknown
      return true
    }
    // A server streams only after it has replayed the WAL that it already has.
    if replay.isStreaming && upstream == run.host || replay.replayed > previous?.replayed ?? .max {
      result.state = .running
    } else {
      result.problem =
        "no WAL arrives (\(world.log.lastError ?? "see the instance's log")); if the source no longer has the WAL or "
        + "the history of this standby, \(Self.copyRemedy)"
    }
    return true
  }

  // MARK: Remembering

  /// Stores what the answers prove about the source's final shutdown.
  private mutating func remember(_ answers: [Answer], _ server: StandbyServerAnswer, in world: some StandbyWorld) throws
  {
    if stored == nil {
      memory = try world.loadMemory()
      stored = memory
    }
    for (host, answer) in answers {
      switch answer {
      case .server(let found):
        let isNew: Bool =
          run?.host != host || run?.last.connection != found.connection || run?.last.timeline != found.timeline
          || found.isPrimary && found.position < run?.last.position ?? 0
        if isFollowed(answer) {
          if isNew { run = Run(host: host, last: found) } else { run?.last = found }
        }
        guard let timeline = found.timeline else {
          // A replica stays connected while its primary restarts, so each position counts that the WAL does not prove.
          let own: UInt64 = server.replay.map { max($0.received, $0.replayed) } ?? 0
          if found.position > own, memory.divergence == nil { raise(to: found.position, by: host) }
          continue
        }
        // The shutdown that ends this run follows every position of the run, so the first one stands for them all.
        if isNew { raise(to: found.position + 1, by: host) }
        memory.timeline = max(memory.timeline, timeline)
        // Until the histories are known to be the same, the position says nothing about the standby's WAL.
        if run?.comparison == nil, isNew || upstream == nil { try outdateReceivedWAL(by: host, in: world) }
      case .refusing:
        // A stream that continues belongs to a run that is already remembered.
        guard server.replay?.isStreaming != true else { continue }
        try outdateReceivedWAL(by: host, in: world)
        upstream = nil
      case .changing, .silent: continue
      }
    }
    try save(in: world)
  }
  private mutating func raise(to position: UInt64, by host: StandbySource.Host) {
    if position > memory.needed { (memory.needed, memory.witness) = (position, "\(host)") }
  }
  /// Notes that no shutdown which the standby has already received is the final one, because a server still runs.
  private mutating func outdateReceivedWAL(by host: StandbySource.Host, in world: some StandbyWorld) throws {
    raise(to: try receivedWAL(in: world).end + 1, by: host)
  }
  private mutating func receivedWAL(in world: some StandbyWorld) throws -> WALTail {
    let found: WALTail = try tail ?? world.receivedWAL()
    if upstream == nil, previous?.isStreaming != true { tail = found }
    return found
  }
  private mutating func save(in world: some StandbyWorld) throws {
    guard memory != stored else { return }
    try world.store(memory)
    stored = memory
  }

  /// Finds out whether the server that has answered continues the standby's history, unless that is known.
  private mutating func compare(in world: some StandbyWorld) throws {
    guard let current = run, current.comparison == nil, current.failure == nil else { return }
    let (host, isPrimary): (StandbySource.Host, Bool) = (current.host, current.last.isPrimary)
    let tail: WALTail = try receivedWAL(in: world)
    let comparison: WALComparison = try world.compare(tail, with: host)
    let end: String = WALPosition.text(tail.end)
    var reason: String?
    switch comparison {
    case .same, .removed:
      // Migration: a release up to 0.6.0 may have appended the other history since, which changes the checksum.
      if comparison == .same, memory.divergence?.checksum == tail.checksum { memory.divergence = nil }
      // The commits that an earlier primary had beyond this one are lost to the source itself.
      if isPrimary, memory.divergence == nil { memory.needed = max(current.last.position, tail.end) + 1 }
    case .different:
      reason = "\(host) was rolled back or replaced, because its WAL before \(end) differs from the standby's"
    case .behind(let position):
      guard isPrimary else { return }
      reason =
        "\(host) was rolled back, because its WAL ends at \(WALPosition.text(position)) and the standby's at \(end)"
    case .forked(let timeline):
      guard isPrimary || timeline > tail.timeline else { return }
      reason = "timeline \(timeline) of \(host) has forked off before the standby's position \(end)"
    }
    if let reason, memory.divergence == nil { memory.divergence = .init(reason: reason, checksum: tail.checksum) }
    run?.comparison = comparison
    try save(in: world)
  }

  // MARK: Promoting

  /// Asks every host of the source and the standby's server, and says whether a promotion would lose no commit.
  mutating func judgePromotion(in world: some StandbyWorld) throws -> PromotionProof.Verdict {
    let answers: [Answer] = hosts.map { ($0, world.ask($0)) }
    let server: StandbyServerAnswer = world.askServer()
    try remember(answers, server, in: world)
    var proof: PromotionProof = PromotionProof(failure: failure(in: world), memory: memory, server: server)
    proof.isShortOfSpace = world.isShortOfSpace
    for (host, answer) in answers {
      switch answer {
      case .server(let found): if found.isPrimary { proof.running.append("\(host)") }
      case .refusing(let reason): proof.running.append("\(host) (\(reason))")
      case .changing: proof.changing.append("\(host)")
      case .silent: break
      }
    }
    if proof.running.isEmpty, server.replay?.isWaitingForWAL == true { proof.checkpoint = try world.lastCheckpoint() }
    return proof.verdict
  }
}
