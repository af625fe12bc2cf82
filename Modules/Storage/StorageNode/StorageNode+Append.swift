import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The write path: the node receives records, makes them durable, and acknowledges them with its SCL (protocol §3).

extension StorageNode {
  mutating func receiveAppend(
    _ header: MessageHeader, vdl: LSN, minReadPoint: LSN, _ batch: RecordBatch, into out: inout [Outgoing]
  ) {
    guard let i = acceptWriterState(header, vdl: vdl, minReadPoint: minReadPoint, into: &out) else { return }
    if let failure = store.health.logFailure {
      reject(header, failure.isFull ? .diskFull : .diskFailed, into: &out)
      return
    }
    guard appends.hasCapacity(for: batch.range.count, state) else {
      reject(header, .busy, into: &out)
      return
    }
    switch appends.stage(i, batch, epoch: header.volumeEpoch, &state, &store, &reader, &coalescer.pace) {
    case .staged:
      if configuration.plantedBug == .ackBeforeFlush { sendAck(i, state.segments[i].staged.scl, into: &out) }
    case .nothingNew:
      // This is a retransmission. Its records are durable, or are being flushed and will be acknowledged afterward.
      ack(i, into: &out)
    case .full: reject(header, .busy, into: &out)
    }
  }

  mutating func receiveAdvance(
    _ header: MessageHeader, vdl: LSN, minReadPoint: LSN, into out: inout [Outgoing]
  ) {
    guard let i = acceptWriterState(header, vdl: vdl, minReadPoint: minReadPoint, into: &out) else { return }
    ack(i, into: &out)
  }

  /// Checks the membership epoch of a writer's message, records its VDL and PGMRPL, and returns the segment's index.
  private mutating func acceptWriterState(
    _ header: MessageHeader, vdl: LSN, minReadPoint: LSN, into out: inout [Outgoing]
  ) -> Int? {
    guard let i = segment(for: header, into: &out) else { return nil }
    state.recordWriter(i, header, vdl: vdl, minReadPoint: minReadPoint)
    return i
  }

  /// Sends the SCL to the writer, immediately or as soon as the journal is durable.
  ///
  /// The wait ensures that an acknowledgement never depends on a fact, such as the promised epoch, that a crash could
  /// erase.
  mutating func ack(_ i: Int, into out: inout [Outgoing]) {
    guard isJournalDurable else {
      state.segments[i].owesAck = true
      return
    }
    let highest = configuration.plantedBug == .countReceiptNotSCL
    sendAck(i, highest ? state.segments[i].chain.highest : state.segments[i].scl, into: &out)
  }

  private mutating func sendAck(_ i: Int, _ scl: LSN, into out: inout [Outgoing]) {
    state.segments[i].owesAck = false
    // Only the writer of the promised epoch gets acknowledgements. An acknowledgement to an older writer could let that
    // writer confirm a commit that the new writer's recovery has not seen, and which is therefore lost.
    guard let writer = state.segments[i].writer,
      state.segments[i].writerEpoch == state.volumeEpoch || configuration.plantedBug == .acceptStaleEpoch
    else { return }
    if configuration.plantedBug == nil {
      ensure(isJournalDurable, "records would be acknowledged before the journal is durable")
      ensure(scl <= state.segments[i].scl, "records would be acknowledged that are not durable")
    }
    counters.acks += 1
    state.segments[i].acked = max(state.segments[i].acked, min(scl, state.segments[i].scl))
    state.send(.appendAck(scl: scl), to: writer, group: state.segments[i].group, into: &out)
  }

  /// Sends the acknowledgements that were waiting for the journal.
  mutating func sendOwedAcks(into out: inout [Outgoing]) {
    guard isJournalDurable else { return }
    for i in state.segments.indices where state.segments[i].owesAck { ack(i, into: &out) }
  }
}
