import BorealisCore

/// The index in which a database server finds the pages of the local cache, so that it can read the file itself.
///
/// The server can change this index, so the cache takes only hints from it. All calls are made under the owner's lock.
package protocol LocalDirectory: AnyObject, Sendable {
  /// Withdraws all pages of a chunk, and gives it the range of pages that begins at `first`.
  func assign(_ chunk: Int, to first: PageID?)
  /// Lets the server read a slot, whose contents it must verify with the CRC32C `checksum`.
  func publish(_ position: Int, of chunk: Int, checksum: UInt32)
  /// Invalidates the reads of a slot that are in progress, and prevents further ones.
  func withdraw(_ position: Int, of chunk: Int)
  /// Calls `body` with the position of each slot of a chunk that the server has read since the last call.
  func takeReads(of chunk: Int, _ body: (Int) -> Void)
  /// Returns the server's reads since the last call.
  func takeSamples() -> LocalBalance.Samples
  /// Makes the server read only the pages of the first `share` parts; see `LocalBalance`.
  func set(share: Int)
}

extension LocalCache {
  /// Replaces the directory, and publishes all pages in the new one.
  package mutating func share(in new: (any LocalDirectory)?) {
    for (number, chunk) in chunks.enumerated() where chunk.first != nil {
      directory?.assign(number, to: nil)
      new?.assign(number, to: chunk.first)
      for (position, entry) in chunk.entries.enumerated() where entry.isStored {
        new?.publish(position, of: number, checksum: entry.checksum)
      }
    }
    new?.set(share: balance.share)
    directory = new
  }
  /// Reviews the division of the reads, and returns how many the server has made since the last call.
  mutating func review(fetchTime: UInt64?) -> UInt64 {
    let reads: LocalBalance.Samples = directory?.takeSamples() ?? LocalBalance.Samples()
    hits &+= reads.count
    balance.local.add(reads)
    balance.review(fetchTime: fetchTime)
    directory?.set(share: balance.share)
    return reads.count
  }
  /// Adds the pages that the server has read to a working set, for a bounded number of chunks in each call.
  mutating func noteSharedReads(in workingSet: inout WorkingSet) {
    guard let directory else { return }
    for _ in 0..<min(chunks.count, max(64, chunks.count / 128)) {
      sampledChunk = sampledChunk + 1 < chunks.count ? sampledChunk + 1 : 0
      guard let first = chunks[sampledChunk].first else { continue }
      var wasRead: Bool = false
      directory.takeReads(of: sampledChunk) { position in
        workingSet.note(PageID(object: first.object, index: first.index + UInt64(position)))
        wasRead = true
      }
      if wasRead { chunks[sampledChunk].isReferenced = true }
    }
  }
}
