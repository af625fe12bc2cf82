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
  public mutating func receive(_ bytes: [UInt8], now: Instant, into out: inout [Outgoing]) {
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
    case .statusRequest: answer(header, .status, into: &out)
    case .inventoryRequest: answer(header, .inventory, into: &out)
    case .gossip(let status, let list, let configuration, let retention):
      raise(to: header.volumeEpoch, of: header.opening)
      follow(winner: header.opening, of: header.volumeEpoch, by: list)
      receiveGossip(
        header, status, list, configuration: configuration, retention: retention, now: now, into: &out)
    case .records(let vdl, let batch):
      receiveRecords(header, vdl: vdl, batch, now: now, into: &out)
    case .baseline(let baseline, let after, let pages, let next):
      let batch = IncomingBaseline(
        group: header.group, pages: pages, unchanged: pageList?.entries ?? [], cursor: after, next: next)
      receiveBaseline(header, baseline: baseline, batch, bytes: bytes.count, now: now, into: &out)
    case .pageImage(let request, let lsn, let image):
      receiveFetchedPage(header, request: request, lsn: lsn, image: image)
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
  /// A higher epoch is adopted. A lower one is rejected, as is the promised epoch from a different recovery attempt.
  mutating func admit(_ header: MessageHeader, request: UInt64 = 0, into out: inout [Outgoing]) -> Bool {
    if isFenced(header) {
      if configuration.plantedBug == .acceptStaleEpoch { return true }
      counters.staleEpochs += 1
      reject(header, request: request, .staleVolumeEpoch, into: &out)
      return false
    }
    raise(to: header.volumeEpoch, of: header.opening)
    return true
  }
  /// Returns whether the sender has been fenced by the node's promise.
  private func isFenced(_ header: MessageHeader) -> Bool {
    header.volumeEpoch < volumeEpoch || header.volumeEpoch == volumeEpoch && header.opening != opening
  }

  /// Returns the index of the group's segment in `segments`, or nil if this node has none.
  func index(of group: ProtectionGroupID) -> Int? {
    var low = 0
    var high = segments.count
    while low < high {
      let middle = (low + high) / 2
      if segments[middle].group < group { low = middle + 1 } else { high = middle }
    }
    return low < segments.count && segments[low].group == group ? low : nil
  }

  /// Returns the index of a request's segment, or rejects the request if there is none or its membership epoch is old.
  ///
  /// A higher membership epoch is accepted, because the writer has it from a write quorum, and gossip will deliver the
  /// configuration.
  mutating func segment(for header: MessageHeader, request: UInt64 = 0, into out: inout [Outgoing]) -> Int? {
    guard let i = index(of: header.group) else {
      reject(header, request: request, .noSuchSegment, into: &out)
      return nil
    }
    guard header.membershipEpoch >= segments[i].configuration.epoch else {
      reject(header, request: request, .staleMembershipEpoch, configuration: segments[i].configuration, into: &out)
      return nil
    }
    return i
  }

  /// Returns the header for this node's messages about a group.
  func envelope(_ group: ProtectionGroupID) -> MessageHeader {
    MessageHeader(
      volume: volume, sender: .node(id), volumeEpoch: volumeEpoch, group: group,
      membershipEpoch: index(of: group).map { segments[$0].configuration.epoch } ?? .zero, opening: opening)
  }

  func send(_ message: Message, to peer: PeerID, group: ProtectionGroupID, into out: inout [Outgoing]) {
    out.append(Outgoing(to: peer, bytes: message.encoded(envelope(group))))
  }

  /// Rejects a request, unless the current operation is waiting for a read job and will be run again.
  mutating func reject(
    _ header: MessageHeader, request: UInt64 = 0, _ reason: RejectReason,
    configuration: GroupConfiguration? = nil, into out: inout [Outgoing]
  ) {
    guard !fetched.isLacking else { return }
    counters.rejects += 1
    send(
      .reject(request: request, reason: reason, configuration: configuration), to: header.sender, group: header.group,
      into: &out)
  }

  /// Replies as soon as all state that the reply may report is durable.
  mutating func answer(_ header: MessageHeader, _ kind: Reply.Kind, into out: inout [Outgoing]) {
    if replies.isEmpty && isJournalDurable {
      sendReply(Reply(kind: kind, request: header), into: &out)
      return
    }
    // A retransmitted request shares the reply that is already queued.
    if replies.contains(Reply(kind: kind, request: header)) { return }
    guard replies.count < StorageNodeLimits.repliesMax else { return }
    replies.append(Reply(kind: kind, request: header))
  }

  /// Whether every protocol fact that this node acts on is durable.
  var isJournalDurable: Bool { barrier <= store.durableTicket }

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
    if isFenced(header), reply.kind != .inventory, reply.kind != .status {
      // The sender was fenced while the reply was queued.
      counters.staleEpochs += 1
      return reject(header, .staleVolumeEpoch, into: &out)
    }
    if reply.kind == .inventory {
      return send(.inventory(segments.map(\.configuration)), to: header.sender, group: header.group, into: &out)
    }
    guard let i = index(of: header.group) else {
      return reject(header, .noSuchSegment, into: &out)
    }
    // The SCL is unknown until the chain is rebuilt. The reply waits for the index read, or the sender retries.
    guard !segments[i].needsRebuild else {
      if reads.isReading(for: .chain(header.group)) { replies.append(reply) }
      return
    }
    // During a page copy, the SCL does not show that the pages are complete, and the requester is waiting for both.
    if reply.kind == .status, segments[i].isHydrating { return }
    let message: Message? =
      switch reply.kind {
      case .prepared: preparedMessage(i)
      case .truncated: .truncated(status(of: segments[i]))
      case .configured: .configured(segments[i].configuration)
      case .retained: .retained(retention)
      case .status, .inventory: .status(status(of: segments[i]))
      }
    if let message {
      send(message, to: header.sender, group: header.group, into: &out)
    } else if reads.isReading(for: .links(header.group)) {
      replies.append(reply)
    }
  }

  func status(of segment: Segment) -> SegmentStatus {
    SegmentStatus(
      scl: segment.scl, gcPoint: segment.gcPoint, knownVDL: knownVDL, minReadPoint: segment.minReadPoint,
      truncationEpoch: truncation.epoch,
      usedBytes: store.log.bytes(of: segment.group) + store.pages.bytes(of: segment.group),
      isDamaged: damages.contains(segment.group))
  }
}
