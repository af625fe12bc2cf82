import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Reads of consecutive pages with one request, as used by sequential scans.

extension StorageNode {
  mutating func receiveReadPages(
    _ header: MessageHeader, request: UInt64, _ first: PageID, count: Int, at readPoint: LSN, requiredSCL: LSN,
    into out: inout [Outgoing]
  ) {
    guard let i = segment(for: header, request: request, into: &out) else { return }
    let floor = max(segments[i].minReadPoint, segments[i].gcPoint)
    if let reason = refusal(header, i, at: readPoint, requiredSCL: requiredSCL, floor: floor) {
      reject(header, request: request, reason, into: &out)
      return
    }
    guard count > 0, first.index <= .max - UInt64(StorageNodeLimits.readRunPages) else {
      counters.messagesMalformed += 1
      return
    }
    let fitting = max(1, StorageNodeLimits.readRunBytes / configuration.pageSize)
    let most = min(count, fitting, StorageNodeLimits.readRunPages)
    sendRun(header, request: request, i, first, most, at: readPoint, &out)
  }

  /// Sends the pages up to the first one that cannot be built, or rejects the request if that is the first page.
  private mutating func sendRun(
    _ header: MessageHeader, request: UInt64, _ i: Int, _ first: PageID, _ count: Int, at readPoint: LSN,
    _ out: inout [Outgoing]
  ) {
    var bytes = Message.begin(kind: Message.pageRunKind, envelope(header.group), capacity: 12)
    bytes.appendInteger(request)
    let place = bytes.count
    bytes.appendInteger(UInt32(0))
    var made = 0
    var reason = RejectReason.damaged
    pages: while made < count {
      let lsn: LSN?
      switch makePage(i, PageID(object: first.object, index: first.index + UInt64(made)), at: readPoint) {
      case .present(let last): lsn = last
      case .absent: lsn = nil
      case .tooOld:
        reason = .readPointTooOld
        break pages
      case .damaged: break pages
      }
      made += 1
      guard !fetched.isLacking else { continue }
      if made == 1 { bytes.reserveCapacity(bytes.count + count * (configuration.pageSize + PageRun.overhead)) }
      page.withUnsafeBytes { raw in
        let used = lsn == nil ? 0 : significantBytes(raw)
        PageRun.append(lsn ?? .zero, UnsafeRawBufferPointer(rebasing: raw[..<used]), to: &bytes)
      }
    }
    guard !fetched.isLacking else { return }
    guard made > 0 else {
      reject(header, request: request, reason, into: &out)
      return
    }
    counters.pagesServed += UInt64(made)
    bytes.storeInteger(UInt32(made), at: place)
    Message.seal(&bytes)
    out.append(Outgoing(to: header.sender, bytes: bytes))
  }
}

extension Message {
  static let pageRunKind = Message.pageRun(request: 0, PageRun([])).kind
}
