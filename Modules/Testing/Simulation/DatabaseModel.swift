import BorealisCore

/// Models the contents of a database after each transaction.
///
/// The database consists of the oracle's first `Transaction.size` pages, which stand for an SQLite file and its
/// attached files. Every page stores the number of the transaction that last wrote it, its page number and a checksum.
/// Page 0 also stores a change counter and the size. A snapshot, which here means all pages as of one read point, can
/// therefore be checked without LSNs: it must be the state after one transaction.
///
/// Transactions form a tree, because a fenced writer continues on its own branch until it detects the fencing.
package final class DatabaseModel {
  /// A transaction that a writer accepted.
  package struct Transaction: Sendable {
    /// The preceding transaction, or 0 for the empty database.
    var parent: Int
    /// The change counter, which is one more than the parent's.
    var counter: UInt32
    /// The size of the database after the transaction, in pages.
    var size: Int
    /// The transaction that last wrote each page, or 0 for a page of zeros.
    var authors: [Int]
    /// The pages that it wrote, by number.
    var images: [(page: Int, bytes: [UInt8])]
    /// The index of the corresponding mini-transaction in the oracle.
    var oracleNumber: Int
    var lsn: LSN
    /// Whether a snapshot has shown this transaction, after which it must never be lost.
    var isSeen = false
  }
  /// The size of a page's header.
  ///
  /// The rest of the page is divided into cells, the units that transactions overwrite.
  static let headerBytes = 32
  private static let cellBytes = 16
  private static let changeMax = 11
  private static let sizeMin = 2

  /// The maximum size of the database, in pages.
  let pageCount: Int
  let pageSize: Int
  private(set) var transactions: [Transaction]

  package init(pageCount: Int, pageSize: Int) {
    self.pageCount = pageCount
    self.pageSize = pageSize
    transactions = [
      Transaction(
        parent: 0, counter: 0, size: 0, authors: Array(repeating: 0, count: pageCount), images: [], oracleNumber: -1,
        lsn: .zero)
    ]
  }

  // MARK: Transactions

  /// What a transaction is going to do.
  package struct Plan: Sendable {
    /// The pages to read first, in ascending order: page 0 and the existing pages that will change.
    package var reads: [Int]
    /// The pages to write, in ascending order and always including page 0.
    package var writes: [Int]
    /// The size of the database after the transaction, in pages.
    package var size: Int
    package init(reads: [Int], writes: [Int], size: Int) {
      self.reads = reads
      self.writes = writes
      self.size = size
    }
  }

  /// Plans a random transaction on the state after `head`.
  ///
  /// Most transactions change a few pages. Others append pages, truncate the file as VACUUM does, or rewrite many
  /// pages.
  func draw(on head: Int, _ chance: inout DeterministicGenerator) -> Plan {
    let size = transactions[head].size
    guard size > 0 else { return plan([1], on: size, size: Self.sizeMin) }
    let kind = chance.below(100)
    var changed: [Int] = []
    for _ in 0..<chance.within(1...4) { changed.append(chance.index(size)) }
    switch kind {
    case 0..<25 where size < pageCount:
      let end = min(pageCount, size + Int(chance.within(1...4)))
      return plan(changed + Array(size..<end), on: size, size: end)
    case 25..<40 where size > Self.sizeMin:
      let end = max(Self.sizeMin, size - Int(chance.within(1...6)))
      return plan(changed.filter { $0 < end }, on: size, size: end)
    case 40..<50:
      let first = chance.index(size)
      return plan((0..<min(size, Self.changeMax)).map { ($0 + first) % size }, on: size, size: size)
    default: return plan(changed, on: size, size: size)
    }
  }
  /// Plans a transaction that writes `pages`, and extends the database if they lie beyond its end.
  func plan(writing pages: [Int], on head: Int) -> Plan {
    let size = transactions[head].size
    return plan(pages, on: size, size: max(size, (pages.max() ?? 0) + 1, Self.sizeMin))
  }
  private func plan(_ pages: [Int], on size: Int, size after: Int) -> Plan {
    var writes: [Int] = []
    for page in ([0] + pages).sorted() where page != writes.last { writes.append(page) }
    // The first transaction creates the database, so it writes every page up to the new size.
    if size == 0 { writes = Array(0..<max(after, (writes.last ?? 0) + 1)) }
    return Plan(reads: writes.filter { $0 == 0 || $0 < size }, writes: writes, size: max(after, (writes.last ?? 0) + 1))
  }

  /// Generates the page images of `plan`, marked with the next transaction number.
  package func images(
    of plan: Plan, on head: Int, _ chance: inout DeterministicGenerator
  ) -> [(page: Int, bytes: [UInt8])] {
    let number = transactions.count
    return plan.writes.map { page in
      var bytes = image(of: page, after: head) ?? [UInt8](repeating: 0, count: pageSize)
      let isNew = transactions[head].authors[page] == 0
      let cells = (pageSize - Self.headerBytes) / Self.cellBytes
      for i in 0..<(isNew ? cells : Int(chance.within(1...4))) {
        let at = Self.headerBytes + (isNew ? i : chance.index(cells)) * Self.cellBytes
        bytes.store(UInt64(number), at: at)
        bytes.store(chance.next(), at: at + 8)
      }
      for i in 0..<Self.headerBytes { bytes[i] = 0 }
      bytes.store(UInt64(number), at: 0)
      bytes.store(UInt32(page), at: 8)
      if page == 0 {
        bytes.store(transactions[head].counter + 1, at: 16)
        bytes.store(UInt32(plan.size), at: 20)
      }
      bytes.store(CRC32C.checksum(bytes), at: 12)
      return (page, bytes)
    }
  }

  /// Records a transaction that a writer accepted, and returns its number.
  package func commit(
    parent: Int, size: Int, images: [(page: Int, bytes: [UInt8])], oracleNumber: Int, lsn: LSN
  ) -> Int {
    let number = transactions.count
    var authors = transactions[parent].authors
    for i in size..<max(size, authors.count) { authors[i] = 0 }
    for image in images { authors[image.page] = number }
    transactions.append(
      Transaction(
        parent: parent, counter: transactions[parent].counter + 1, size: size, authors: authors, images: images,
        oracleNumber: oracleNumber, lsn: lsn))
    return number
  }
  func see(_ number: Int) { transactions[number].isSeen = true }

  /// Returns a page as of a transaction, or nil if the page is unwritten.
  func image(of page: Int, after number: Int) -> [UInt8]? {
    let author = transactions[number].authors[page]
    return author == 0 ? nil : transactions[author].images.first { $0.page == page }?.bytes
  }
  /// Whether the state after `later` contains the transaction `earlier`.
  package func contains(_ earlier: Int, in later: Int) -> Bool {
    var at = later
    while at > earlier { at = transactions[at].parent }
    return at == earlier
  }

  // MARK: Checks

  /// Returns the transaction whose state matches `pages`, which must be the whole database in page order.
  package func judge(_ pages: [[UInt8]]) -> Result<Int, DatabaseFault> {
    let number = Int(clamping: pages[0].load(UInt64.self, at: 0))
    guard number < transactions.count else {
      return .failure(.init("page 0 names transaction \(number), which never ran"))
    }
    for (page, bytes) in pages.enumerated() {
      if let fault = judge(page, bytes, after: number) { return .failure(fault) }
    }
    return .success(number)
  }
  /// Returns how a page differs from its state after transaction `number`, or nil if it matches.
  func judge(_ page: Int, _ bytes: [UInt8], after number: Int) -> DatabaseFault? {
    let author = transactions[number].authors[page]
    guard author != 0 else {
      guard let at = bytes.firstIndex(where: { $0 != 0 }) else { return nil }
      return .init(
        "page \(page) is beyond the \(transactions[number].size) pages of transaction \(number), but names transaction"
          + " \(bytes.load(UInt64.self, at: 0)) (first byte \(at))")
    }
    let found = bytes.load(UInt64.self, at: 0)
    guard found == UInt64(author) else {
      return .init("page \(page) is from transaction \(found); after transaction \(number) it must be from \(author)")
    }
    var plain = bytes
    plain.store(UInt32(0), at: 12)
    guard bytes.load(UInt32.self, at: 8) == UInt32(page), bytes.load(UInt32.self, at: 12) == CRC32C.checksum(plain)
    else { return .init("page \(page) names transaction \(found), but its checksum is wrong") }
    guard bytes == image(of: page, after: number) else {
      return .init("page \(page) names transaction \(found), but differs from what that transaction wrote")
    }
    return nil
  }
}

/// Why pages that were read are not the state after any transaction.
package struct DatabaseFault: Error, CustomStringConvertible {
  package let description: String
  init(_ description: String) { self.description = description }
}

extension [UInt8] {
  fileprivate func load<T: FixedWidthInteger>(_ type: T.Type, at offset: Int) -> T {
    var value = T.zero
    for i in 0..<(T.bitWidth / 8) where offset + i < count { value |= T(self[offset + i]) << T(i * 8) }
    return value
  }
  fileprivate mutating func store<T: FixedWidthInteger>(_ value: T, at offset: Int) {
    for i in 0..<(T.bitWidth / 8) { self[offset + i] = UInt8(truncatingIfNeeded: value >> T(i * 8)) }
  }
}
