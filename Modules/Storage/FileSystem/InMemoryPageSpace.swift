import BorealisCore
import BorealisVolume
import Synchronization

/// An in-memory page space for testing engines.
///
/// It keeps every mini-transaction, so that a test can examine any prefix of the log. Each mini-transaction has one
/// LSN, starting at 1.
package final class InMemoryPageSpace: WritablePageSpace {
  fileprivate struct Step: Sendable {
    var page: PageID
    var offset: Int
    /// The bytes to write, or nil for a discard.
    var bytes: [UInt8]?
  }
  fileprivate struct State: Sendable {
    var pages: [PageID: (bytes: [UInt8], lsn: LSN)] = [:]
    var history: [[Step]] = []
    var failure: VolumeError?
  }
  /// The number of pages that `discard` frees per mini-transaction.
  ///
  /// This imitates a real volume, which frees one extent at a time.
  private static let extentPages = 32

  /// The page size in bytes.
  package let pageSize: Int
  fileprivate let state = Mutex(State())

  /// Creates an empty page space.
  package init(pageSize: Int = 8192) { self.pageSize = pageSize }

  /// The LSN of the last mini-transaction.
  package var lastLSN: LSN { state.withLock { LSN(UInt64($0.history.count)) } }
  /// The number of pages of each object that has any.
  package var objects: [ObjectID: Int] {
    state.withLock { state in state.pages.keys.reduce(into: [:]) { $0[$1.object, default: 0] += 1 } }
  }
  /// Makes all later commits fail with `error`, or succeed again if it is nil.
  package func failCommits(_ error: VolumeError?) { state.withLock { $0.failure = error } }

  /// Returns an independent copy that contains the mini-transactions up to `lsn`.
  package func prefix(upTo lsn: LSN) -> InMemoryPageSpace {
    let history = state.withLock { Array($0.history.prefix(Int(clamping: lsn.value))) }
    let copy = InMemoryPageSpace(pageSize: pageSize)
    copy.state.withLock { state in
      for steps in history { InMemoryPageSpace.apply(steps, pageSize, to: &state) }
    }
    return copy
  }
  /// Returns an independent copy that contains all mini-transactions so far.
  package func copy() -> InMemoryPageSpace {
    let (copy, now) = (InMemoryPageSpace(pageSize: pageSize), state.withLock { $0 })
    copy.state.withLock { $0 = now }
    return copy
  }
  /// Applies the mini-transactions of `other` up to `lsn` that this space lacks.
  ///
  /// The history of this space must be a prefix of that of `other`.
  package func advance(along other: InMemoryPageSpace, to lsn: LSN) {
    let mine = lastLSN
    guard lsn > mine else { return }
    let steps = other.state.withLock { Array($0.history[Int(mine.value)..<Int(lsn.value)]) }
    state.withLock { state in for step in steps { InMemoryPageSpace.apply(step, pageSize, to: &state) } }
  }

  /// Reads a page.
  package func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    state.withLock { state in
      guard let found = state.pages[page] else {
        UnsafeMutableRawBufferPointer(rebasing: buffer[..<pageSize]).initializeMemory(as: UInt8.self, repeating: 0)
        return .zero
      }
      buffer.copyBytes(from: found.bytes)
      return found.lsn
    }
  }
  /// Returns the first range of consecutive pages at or after `index` that were written and not discarded.
  package func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    state.withLock { state in
      var first: UInt64?
      for page in state.pages.keys where page.object == object && page.index >= index {
        first = min(first ?? .max, page.index)
      }
      guard let first else { return nil }
      var end = first
      while state.pages[PageID(object: object, index: end)] != nil { end += 1 }
      return first..<end
    }
  }
  /// Applies a mini-transaction.
  package func commit(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN {
    var steps: [Step] = []
    transaction.forEach { page, offset, bytes in
      steps.append(Step(page: page, offset: offset, bytes: bytes.map { Array($0) }))
    }
    guard transaction.pageSize == pageSize, !steps.isEmpty else {
      throw VolumeError(
        .invalidArgument, operation: "commit", detail: "the mini-transaction is empty or has a different page size")
    }
    return try commit(steps)
  }
  private func commit(_ steps: [Step]) throws(VolumeError) -> LSN {
    try state.withLock { state throws(VolumeError) in
      if let failure = state.failure { throw failure }
      InMemoryPageSpace.apply(steps, pageSize, to: &state)
      return LSN(UInt64(state.history.count))
    }
  }
  private static func apply(_ steps: [Step], _ pageSize: Int, to state: inout State) {
    state.history.append(steps)
    let lsn = LSN(UInt64(state.history.count))
    for step in steps {
      guard let bytes = step.bytes else {
        state.pages[step.page] = nil
        continue
      }
      var page = state.pages[step.page]?.bytes ?? [UInt8](repeating: 0, count: pageSize)
      page.replaceSubrange(step.offset..<(step.offset + bytes.count), with: bytes)
      state.pages[step.page] = (page, lsn)
    }
  }
  /// Frees all pages of an object, in several mini-transactions if it is large.
  package func discard(_ object: ObjectID) throws(VolumeError) -> LSN? {
    var last: LSN?
    while true {
      let some = state.withLock { state in
        Array(state.pages.keys.filter { $0.object == object }.sorted().prefix(InMemoryPageSpace.extentPages))
      }
      guard !some.isEmpty else { return last }
      last = try commit(some.map { Step(page: $0, offset: 0, bytes: nil) })
    }
  }
  /// Returns immediately, because there is no storage to wait for.
  package func waitUntilDurable(_ lsn: LSN) throws(VolumeError) {}
}

extension InMemoryPageSpace {
  /// Returns, for each mini-transaction after `lsn`, the page of each of its writes and discards.
  package func changes(after lsn: LSN) -> [[PageID]] {
    state.withLock { state in state.history.dropFirst(Int(clamping: lsn.value)).map { $0.map(\.page) } }
  }
}
