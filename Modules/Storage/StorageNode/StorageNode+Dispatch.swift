import BorealisCore
import BorealisWire

// The dispatch of incoming messages, the checks of their epochs, and the sending of replies.

extension StorageNode {
  /// A reply that reports durable state, and therefore waits until the journal is durable.
  ///
  /// Its contents are determined when it is sent, not when the request arrives.
  struct Reply: Sendable, Equatable {
    enum Kind: Sendable, Equatable { case prepared, truncated, configured, retained, status, inventory }
    var kind: Kind
    var request: MessageHeader
  }

  /// Handles an encoded message; malformed messages are counted and dropped.
  @usableFromInline package mutating func receive(_ bytes: [UInt8], now: Instant, into out: inout [Outgoing]) {
    let header: MessageHeader
    let message: Message
    let pageList: PageList?
    do throws(DecodeError) { (header, message, pageList) = try Message.decodeWithList(bytes) } catch {
      counters.messagesMalformed += 1
      return
    }
    guard header.volume == volume else {
      counters.messagesMalformed += 1
      return
    }
    counters.messagesReceived += 1
    let before = progressMark
    defer { noteActivity(message, since: before) }
    // If the disks of other nodes were rolled back, a recovery among them can void acknowledged commits that this node
    // still has. Messages could change that data, so they are ignored until the driver has saved a copy of it.
    guard unsavedLostCommits == nil else { return }
    switch message {
    case .append(let vdl, let minReadPoint, let batch):
      guard admit(header, into: &out) else { return }
      receiveAppend(header, vdl: vdl, minReadPoint: minReadPoint, batch, into: &out)
    case .advance(let vdl, let minReadPoint):
      guard admit(header, into: &out) else { return }
      receiveAdvance(header, vdl: vdl, minReadPoint: minReadPoint, into: &out)
    case .readPage, .readPages, .pull, .pullBaseline, .fetchPage:
      receiveReadRequest(bytes, header, message, pageList, now: now, into: &out)
    case .prepare:
      guard admit(header, into: &out) else { return }
      receivePrepare(header, into: &out)
    case .truncate(let list, let vdl, _):
      guard admit(header, into: &out) else { return }
      receiveTruncate(header, list, vdl: vdl, into: &out)
    case .catchUp(let target, let source):
      guard admit(header, into: &out) else { return }
      receiveCatchUp(header, target: target, source: source, now: now, into: &out)
    case .configure(let configuration):
      guard admit(header, into: &out) else { return }
      receiveConfigure(header, configuration, into: &out)
    case .retain(let new):
      guard admit(header, into: &out) else { return }
      receiveRetain(header, new, into: &out)
    case .statusRequest where header.group == .activityNotice:
      coalescer.pace.share.noteActiveClients(now: now, configuration)
    case .statusRequest: answer(header, .status, into: &out)
    case .inventoryRequest: answer(header, .inventory, into: &out)
    case .gossip(let status, let list, let configuration, let retention):
      raise(to: header.volumeEpoch, of: header.opening)
      state.follow(winner: header.opening, of: header.volumeEpoch, by: list, &store)
      receiveGossip(
        header, status, list, configuration: configuration, retention: retention, now: now, into: &out)
    case .records(let vdl, let batch):
      receiveRecords(header, vdl: vdl, batch, now: now, into: &out)
    case .baseline(let baseline, let after, let pages, let next):
      let batch = IncomingBaseline(
        group: header.group, pages: pages, unchanged: pageList?.entries ?? [],
        hasUnreadable: pageList?.hasUnreadable == true, cursor: after, next: next)
      let finished = copier.receiveBaseline(
        header, baseline: baseline, batch, bytes: bytes.count, now: now, &state, &store, &reader, into: &out)
      if let finished { finishHydration(finished, now: now, into: &out) }
    case .pageImage(let request, let lsn, let image):
      reader.damages.receiveFetchedPage(header, request: request, lsn: lsn, image: image, state)
    case .reject(_, let reason, let configuration):
      receiveReject(header, reason, configuration: configuration, now: now, into: &out)
    case .appendAck, .prepared, .truncated, .status, .inventory, .configured, .retained, .attach, .attached, .stream,
      .vdlAdvanced, .readPoint, .detached, .configurations, .pageRun:
      counters.messagesMalformed += 1  // These messages are never addressed to storage nodes.
    }
    flushReplies(into: &out)
  }

  /// Checks the volume epoch of a request, and returns whether the request may proceed.
  ///
  /// A higher epoch is adopted. A lower epoch is rejected. An equal epoch is rejected if this node promised it to a
  /// different recovery attempt than the sender's (`header.opening`).
  mutating func admit(_ header: MessageHeader, request: UInt64 = 0, into out: inout [Outgoing]) -> Bool {
    if state.isFenced(header) {
      if configuration.plantedBug == .acceptStaleEpoch { return true }
      counters.staleEpochs += 1
      reject(header, request: request, .staleVolumeEpoch, into: &out)
      return false
    }
    raise(to: header.volumeEpoch, of: header.opening)
    return true
  }
  /// Promises a volume epoch if it is higher than the current one.
  private mutating func raise(to epoch: VolumeEpoch, of opening: OpeningID) {
    guard epoch > state.volumeEpoch else { return }
    state.promise(epoch, of: opening, &store)
    coalescer.pace.volumeWasOpened()
  }

  /// Returns the index of a request's segment, or rejects the request and returns nil.
  ///
  /// A request is rejected if the node has no segment of its group, or if its membership epoch is lower than the
  /// segment's. A higher membership epoch is accepted, because it only means that this node has not received the
  /// writer's latest configuration yet. The writer or gossip will deliver that configuration.
  mutating func segment(for header: MessageHeader, request: UInt64 = 0, into out: inout [Outgoing]) -> Int? {
    guard let i = state.index(of: header.group) else {
      reject(header, request: request, .noSuchSegment, into: &out)
      return nil
    }
    guard header.membershipEpoch >= state.segments[i].configuration.epoch else {
      reject(
        header, request: request, .staleMembershipEpoch, configuration: state.segments[i].configuration, into: &out)
      return nil
    }
    return i
  }

  /// Rejects a request, unless the current attempt to handle it lacked data that must first be read from disk.
  ///
  /// The result of such an attempt is not final, because the request is handled again once the data has been read.
  mutating func reject(
    _ header: MessageHeader, request: UInt64 = 0, _ reason: RejectReason,
    configuration: GroupConfiguration? = nil, into out: inout [Outgoing]
  ) {
    guard !reader.isLacking else { return }
    counters.rejects += 1
    state.send(
      .reject(request: request, reason: reason, configuration: configuration), to: header.sender, group: header.group,
      into: &out)
  }

  /// Replies as soon as all state that the reply may report is durable, or drops the request if the queue is full.
  mutating func answer(_ header: MessageHeader, _ kind: Reply.Kind, into out: inout [Outgoing]) {
    if replies.isEmpty && isJournalDurable {
      sendReply(Reply(kind: kind, request: header), into: &out)
      return
    }
    // A retransmitted request shares the reply that is already queued.
    if replies.contains(Reply(kind: kind, request: header)) { return }
    guard replies.count < configuration.limits.repliesMax else { return }
    replies.append(Reply(kind: kind, request: header))
  }

  /// Whether every protocol fact that this node acts on is durable.
  var isJournalDurable: Bool { state.barrier <= store.durableTicket }

  /// Sends all queued replies if the journal is durable.
  ///
  /// Replies are not released individually. Each reports the node's state at the time of sending, so all of that state
  /// must be durable, not only the part that was journaled before its request.
  mutating func flushReplies(into out: inout [Outgoing]) {
    guard !replies.isEmpty, isJournalDurable else { return }
    let ready = replies
    replies.removeAll()
    for reply in ready { sendReply(reply, into: &out) }
  }

  private mutating func sendReply(_ reply: Reply, into out: inout [Outgoing]) {
    let header = reply.request
    if state.isFenced(header), reply.kind != .inventory, reply.kind != .status {
      // The sender was fenced while the reply was queued.
      counters.staleEpochs += 1
      return reject(header, .staleVolumeEpoch, into: &out)
    }
    if reply.kind == .inventory {
      return state.send(
        .inventory(state.segments.map(\.configuration)), to: header.sender, group: header.group, into: &out)
    }
    guard let i = state.index(of: header.group) else {
      return reject(header, .noSuchSegment, into: &out)
    }
    // While `needsRebuild` is set, the SCL has yet to be recomputed from the log's index. If that index is being read,
    // the reply is queued again. Otherwise the reply is dropped, and the sender repeats its request.
    guard !state.segments[i].needsRebuild else {
      if reader.reads.isReading(for: .chain(header.group)) { replies.append(reply) }
      return
    }
    // No status is sent during a page copy. The requester could conclude from the SCL that the segment has all its
    // data, although pages are still missing.
    if reply.kind == .status, state.segments[i].isHydrating { return }
    let message: Message? =
      switch reply.kind {
      case .prepared: preparedMessage(i)
      case .truncated: .truncated(state.status(of: state.segments[i], store, reader.damages))
      case .configured: .configured(state.segments[i].configuration)
      case .retained: .retained(state.retention)
      case .status, .inventory: .status(state.status(of: state.segments[i], store, reader.damages))
      }
    if let message {
      state.send(message, to: header.sender, group: header.group, into: &out)
    } else if reader.reads.isReading(for: .links(header.group)) {
      replies.append(reply)
    }
  }
}
