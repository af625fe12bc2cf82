import Borealis
import BorealisLeadership
import BorealisSystem

/// Has a host's cluster do what the appointment says: run the writer, or follow another host's.
actor HostRoleController {
  /// Time between two looks, before a takeover is tried again, and between two copies of secrets, in milliseconds.
  private static let (looking, retrying, copying): (UInt64, UInt64, UInt64) = (25, 500, 10_000)
  /// Nobody is led to the readers of a host that has been silent for so many nanoseconds, and their clients are cut.
  private static let readerSilence = 2 * FailureDetector.silence
  /// For so many milliseconds a host without secrets waits for one that has them, before it writes.
  private static let seeking: UInt64 = 10_000

  private let host: ClusterHost
  private var cluster: Cluster { host.cluster }
  /// The appointment for which this host has the writer, or is getting it.
  private var served: WriterAssignment?
  /// Whether it is taking the writer over, or giving it up.
  private var isChanging = false
  /// Whether it has begun to give the writer up: that is carried through, even if it is appointed again meanwhile.
  private var isDismissed = false
  /// The appointment for which its last takeover has failed, why, and when it tries again.
  private var failure: (appointment: WriterAssignment, reason: String, retryAt: Instant)?
  /// The number of takeovers in a row in which the engine did not start; each one doubles the delay.
  private var engineFailures = 0
  /// Whether the store did not answer before its last try to open the volume.
  private var lackedStore = false
  /// The epoch of the writer whose secrets were copied last, and when they are copied again.
  private var copied: (epoch: UInt32, until: Instant)?
  /// Whether it has waited for those of other hosts in vain.
  private var hasSoughtSecrets = false
  /// What people were told last: the writer of another host, and the hosts that are not heard.
  private var told: (writer: InstanceIdentifier?, silent: Set<String>) = (nil, [])

  init(_ host: ClusterHost) { self.host = host }

  func run() async {
    repeat { await reconcile() } while (try? await Task.sleep(for: .milliseconds(Self.looking))) != nil
  }

  private func reconcile() async {
    let (now, hasTwin) = (SystemClock.now, host.hasTwin)
    let (roll, isCutOff) = host.state.withLock { state in
      host.watch.feed(&state.roll, except: host.name, now: now)
      return (state.roll, state.lease.isExpired)
    }
    let (appointment, hosts) = (roll.appointment, host.watch.hosts.filter { $0.report.state.name != host.name })
    let isMine = appointment?.host == host.name && !hasTwin && !isCutOff
    if let served, served != appointment || !isMine || isDismissed {
      let standing = await cluster.standing
      // Another host may have written in a term that this one has missed.
      if isMine, !isDismissed, appointment?.term ?? 0 <= served.term + 1,
        isChanging || standing.writer != nil && !standing.hasFailed
      {
        self.served = appointment
      } else {
        await giveUp(isOrderly: appointment?.predecessor == host.name && !isMine)
      }
    } else if let appointment, served == nil, isMine, host.keys != nil, !isChanging,
      roll.isToWrite(host.name, now: now),
      failure.map({ $0.appointment != appointment || now >= $0.retryAt }) ?? true
    {
      (served, isChanging, isDismissed) = (appointment, true, false)
      Task { await takeOver(appointment) }
    }
    offer(hosts, isCutOff ? nil : appointment, now)
    if isCutOff != cluster.isCutOff {
      cluster.setCutOff(isCutOff)
      if isCutOff {
        cluster.post("hostCutOff", host.cutOffMessage, level: .warning)
      } else {
        cluster.post("hostReconnected", "host \(host.name) accepts clients of the writer endpoint again")
      }
    }
    await follow(isMine ? nil : hosts.first { $0.report.state.name == appointment?.host }, now)
    await report(appointment)
  }

  // MARK: The writer

  private func takeOver(_ appointment: WriterAssignment) async {
    let (host, detectedAt) = (host, SystemClock.wallClock)
    let last = host.state.withLock { $0.lastWriter.take() }
    let hasEnded = last.map { !host.link.desk.transport.isListening($0.peer) } ?? true
    await findSecrets()
    do throws(ClusterError) {
      let (writer, fencedAt) = try await cluster.takeOver(appointment.instance.map { InstanceIdentifier($0) }) {
        if let keys = host.keys {
          let trouble = await onThread { host.readAppointment(keys) }
          await self.noteStore(isAway: trouble != nil)
          if let trouble { return trouble }
        }
        return host.state.withLock { $0.roll.appointment?.host } == host.name
          ? nil : "the writer is assigned to another host"
      }
      (failure, engineFailures) = (nil, 0)
      host.state.withLock { $0.writerFailure = nil }
      if let last, let epoch = await cluster.standing.writer?.epoch {
        let cause: FailoverReport.Cause =
          appointment.predecessor != nil ? .planned : hasEnded ? .writerEnded : .writerUnresponsive
        let now = SystemClock.wallClock
        await cluster.note(
          FailoverReport(
            cause: cause, oldWriter: last.name, newWriter: writer.name, oldEpoch: UInt64(last.epoch),
            newEpoch: UInt64(epoch.value), failedAt: last.heardAt,
            detectedAt: cause == .planned ? last.heardAt : detectedAt,
            fencedAt: fencedAt, promotedAt: now, endpointMovedAt: now))
      }
    } catch {
      if failure?.reason != "\(error)" { cluster.tell("this host cannot start the writer yet: \(error)", .error) }
      if case .engine = error { engineFailures += 1 } else { engineFailures = 0 }
      let delay = Self.retrying << min(max(engineFailures - 1, 0), 5)
      failure = (served ?? appointment, "\(error)", SystemClock.now.advanced(byMilliseconds: delay))
      host.state.withLock { ($0.lastWriter, $0.writerFailure) = ($0.lastWriter ?? last, "\(error)") }
      await cluster.standDown(isOrderly: false)
      served = nil
    }
    isChanging = false
  }
  /// A try that only lacked the store says nothing of the next one, whose recovery the controls must not cut short.
  private func noteStore(isAway: Bool) {
    if lackedStore, !isAway { failure = nil }
    lackedStore = isAway
  }
  /// A host that has lost its directory would make a new password for the superuser, and lock all clients out.
  private func findSecrets() async {
    guard let secrets = host.secrets, host.link.roster?.metadata != nil, !hasSoughtSecrets,
      await onThread({ secrets.read().isEmpty })
    else { return }
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.seeking)
    repeat {
      for other in host.watch.hosts where other.report.state.name != host.name {
        if await fetchSecrets(of: other) { return }
      }
    } while await pause(until: deadline)
    hasSoughtSecrets = true
    cluster.tell("no other host has the database credentials, so a new superuser password is generated", .warning)
  }
  private func pause(until deadline: Instant) async -> Bool {
    guard SystemClock.now < deadline, !host.link.desk.isClosed else { return false }
    return (try? await Task.sleep(for: .milliseconds(Self.retrying))) != nil
  }
  private func giveUp(isOrderly: Bool) async {
    isDismissed = true
    await cluster.dismiss(isOrderly: isOrderly)
    guard !isChanging, served != nil else { return }
    isChanging = true
    Task {
      await cluster.standDown(isOrderly: isOrderly)
      (served, isChanging, failure) = (nil, false, nil)
    }
  }

  // MARK: Other hosts

  /// Has the endpoints lead to the instances of the others, and cuts the clients of those that are gone.
  private func offer(_ hosts: [HostWatch.Heard], _ appointment: WriterAssignment?, _ now: Instant) {
    let known = host.state.withLock { $0.remotes }
    var offered: [OfferedInstance] = []
    for other in hosts where other.report.address != nil && host.link.desk.transport.isListening(other.peer) {
      let name = other.report.state.name
      for instance in other.report.instances where instance.run != 0 {
        var (isAvailable, isDraining) = (instance.isAvailable, instance.isDraining)
        if instance.role == .reader {
          guard now.nanoseconds(since: other.at) < Self.readerSilence else { continue }
        } else if name != appointment?.host {
          // A writer's silence alone cuts nobody: it is the controls that say when it is lost.
          guard name == appointment?.predecessor, isAvailable || isDraining else { continue }
          (isAvailable, isDraining) = (false, true)
        } else if !isAvailable, !isDraining {
          continue
        }
        let remote =
          known.first {
            ($0.host, $0.name.name, $0.run, $0.role, $0.address)
              == (other.peer, instance.name, instance.run, instance.role, instance.address?.value)
          } ?? RemoteInstance(instance, of: other.peer, host.link.desk)
        remote.note(connections: instance.connections)
        let member = EndpointMember(
          remote.name, role: remote.role, zone: ZoneID(instance.zone), isAvailable: isAvailable)
        offered.append(OfferedInstance(member, isDraining: isDraining, run: instance.run, engine: remote))
      }
    }
    let remotes = offered.compactMap { $0.engine as? RemoteInstance }
    host.state.withLock { $0.remotes = remotes }
    cluster.setElsewhere(offered)
    for old in known where !remotes.contains(where: { $0 === old }) { old.terminate() }
    tellChanges(offered.first { $0.member.role == .writer && $0.member.isAvailable }?.member.instance, hosts, now)
  }
  private func tellChanges(_ writer: InstanceIdentifier?, _ hosts: [HostWatch.Heard], _ now: Instant) {
    if let writer, writer != told.writer { cluster.tell("the endpoints route to writer \(writer)", .info) }
    told.writer = writer
    for other in hosts where other.report.state.isCandidate {
      let name = other.report.state.name
      if now.nanoseconds(since: other.at) >= Self.readerSilence {
        if told.silent.insert(name).inserted { cluster.tell("host \(name) is unreachable", .warning) }
      } else if told.silent.remove(name) != nil {
        cluster.tell("host \(name) is reachable again", .info)
      }
    }
  }

  private func follow(_ other: HostWatch.Heard?, _ now: Instant) async {
    guard let other, let writer = other.report.writer, now.nanoseconds(since: other.at) < FailureDetector.silence,
      host.link.desk.transport.isListening(other.peer)
    else { return await cluster.follow(nil) }
    engineFailures = 0
    let name = other.report.instances.first { $0.role == .writer }?.name ?? other.report.state.name
    let heardAt = SystemClock.wallClock - now.nanoseconds(since: other.at)
    host.state.withLock { ($0.lastWriter, $0.writerFailure) = ((name, writer.epoch, heardAt, other.peer), nil) }
    guard await copySecrets(of: other, writer.epoch, now) else { return await cluster.follow(nil) }
    await cluster.follow(
      FollowedWriter(epoch: VolumeEpoch(writer.epoch), vdl: LSN(writer.vdl), address: writer.address?.value))
  }
  /// Gets the passwords and the authority of the writer's servers; whether this host has them.
  private func copySecrets(of other: HostWatch.Heard, _ epoch: UInt32, _ now: Instant) async -> Bool {
    guard host.secrets != nil, copied.map({ $0.epoch != epoch || now >= $0.until }) ?? true else { return true }
    guard await fetchSecrets(of: other) else { return copied?.epoch == epoch }
    copied = (epoch, now.advanced(byMilliseconds: Self.copying))
    return true
  }
  /// Copies the secrets of another host, and returns false if it does not reply or has none.
  private func fetchSecrets(of other: HostWatch.Heard) async -> Bool {
    let reply: HostReply? = await host.link.desk.call(other.peer, .host, HostRequest.secrets, patience: 1000)
    guard let secrets = host.secrets, case .secrets(let texts)? = reply, !texts.isEmpty else { return false }
    await secrets.adopt(texts, writer: other.report.writer?.address?.value) { [desk = host.link.desk] password in
      _ = await desk.call(other.peer, .host, HostRequest.password(password)) as HostReply?
    }
    return true
  }

  /// Notes what the next report says.
  private func report(_ appointment: WriterAssignment?) async {
    let standing = await cluster.standing
    let isMine = appointment?.host == host.name
    let hasFailed =
      isMine && (cluster.isCutOff || standing.hasFailed && served == appointment || failure?.appointment == appointment)
    let duty: HostState.Duty =
      if isMine, standing.writer != nil, !isChanging, !isDismissed { .writes } else if hasFailed {
        .failed
      } else if served != nil { .changes } else { .follows }
    let instances = cluster.offered.map(HostReport.Instance.init)
    let writer = standing.writer.map {
      HostReport.Writer(epoch: $0.epoch.value, vdl: $0.vdl.value, address: $0.address.map(HostReport.Address.init))
    }
    let isNews = host.state.withLock { state in
      let before = (state.report.state.duty, state.report.writer?.epoch, state.report.instances.map(\.isAvailable))
      (state.report.state.duty, state.report.state.tier) = (duty, standing.tier)
      (state.report.instances, state.report.writer) = (instances, writer)
      state.report.state.engineFailed = duty == .failed && engineFailures > 0 ? true : nil
      return before != (duty, writer?.epoch, instances.map(\.isAvailable))
    }
    if isNews { host.changed.raise() }
  }
}
