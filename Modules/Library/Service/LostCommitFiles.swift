import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// Merges the files of lost commits that storage nodes have saved, so that a restore can apply them.
///
/// Commits are *lost* if a recovery has annulled them although they were acknowledged, because it relied on a disk that
/// was rolled back to an older copy. A node that still has them saves their log records to a file, or page images if it
/// has already coalesced those records.
package struct LostCommitFiles {
  private struct Change {
    let header: RecordHeader
    let payload: Data
  }
  /// The number of pages that are written in one mini-transaction.
  private static let batchPages = 256

  /// The commit that the changes follow.
  package let after: LSN
  /// The last complete commit in the files.
  package let last: LSN
  /// The changes up to `last`, in LSN order.
  private let changes: [Change]

  /// Reads the files of one or more nodes, and checks that together they contain every acknowledged commit.
  package init(_ paths: [String]) throws(ControlError) {
    var (headers, all): ([LostCommits], [Change]) = ([], [])
    for path in paths { headers.append(try Self.read(path, into: &all)) }
    guard let first = headers.first, headers.allSatisfy({ $0.volume == first.volume && $0.after == first.after }) else {
      throw ControlError("the files are from different incidents; pass only files whose names end with the same LSN")
    }
    after = first.after
    let start = headers.map(\.coalescedThrough).reduce(first.after, max)
    all.sort { $0.header.lsn < $1.header.lsn }
    // The nodes had coalesced the changes up to `start`, so page images cover those changes. An image is stored as a
    // record with the epoch 0. From `start` on, the back-links of the log records must form an unbroken chain, whose
    // last CPL is the last commit that can be restored.
    var (reached, end): (LSN, RecordHeader?) = (start, nil)
    for change in all where change.header.epoch > .zero && change.header.previousInVolume == reached {
      reached = change.header.lsn
      if change.header.isConsistencyPoint { end = change.header }
    }
    // No back-link reveals a missing page image. If images are needed, the files must therefore cover every group.
    let hasAllGroups = headers.contains { $0.groupCount > 0 && $0.groupCount <= Set(headers.flatMap(\.groups)).count }
    let lastLSN = end?.lsn ?? start
    guard headers.allSatisfy({ $0.acknowledged <= lastLSN }), start == first.after || hasAllGroups else {
      throw ControlError(
        "the files contain only a part of the lost commits; repeat --lost-commits with the files of the other nodes")
    }
    guard !all.contains(where: { $0.header.page == Inheritance.headerPage }) else {
      throw ControlError("cannot restore the lost commits, because they include a backtrack or the end of a restore")
    }
    last = lastLSN
    let restored = all.filter {
      $0.header.lsn <= lastLSN && $0.header.page.object != .catalog && $0.header.page.object < Inheritance.firstReserved
    }
    changes = LostCommits.needed(of: restored.map(\.header)).map { restored[$0] }
  }

  private static func read(_ path: String, into changes: inout [Change]) throws(ControlError) -> LostCommits {
    guard let stored = try? Data(contentsOf: URL(filePath: path), options: .alwaysMapped) else {
      throw ControlError("cannot read \(path); pass a file that a `commitsLost` event names")
    }
    let data = try decrypted(stored, at: path)
    do {
      return try data.withUnsafeBytes { (raw: UnsafeRawBufferPointer) in
        var reader = ByteReader(raw, structure: "lostCommits")
        let header = try LostCommits(from: &reader)
        var at = reader.offset
        while at < raw.count {
          let record = try RecordHeader.decode(raw, at: at)
          changes.append(
            Change(header: record, payload: data[(at + RecordHeader.encodedSize)..<(at + record.encodedSize)]))
          at += record.encodedSize
        }
        return header
      }
    } catch { throw ControlError("\(path) is damaged or is not a file of lost commits (\(error))") }
  }

  /// Returns the plaintext of a file.
  ///
  /// For an encrypted file, the backup must have been opened first, because that registers the keys in `ProcessKeys`.
  private static func decrypted(_ data: Data, at path: String) throws(ControlError) -> Data {
    let start = try? data.withUnsafeBytes { raw in
      var reader = ByteReader(raw, structure: "lostCommits")
      _ = try LostCommits(from: &reader)
      return reader.offset
    }
    guard let start, data[start...].starts(with: EncryptedFormat.lostCommitsMagic) else { return data }
    var rest = data[start...].dropFirst(EncryptedFormat.lostCommitsMagic.count)
    func nextFrame() -> [UInt8] {
      let length = rest.prefix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
      defer { rest = rest.dropFirst(4 + length) }
      return Array(rest.dropFirst(4).prefix(length))
    }
    let cipher: any MessageCipher
    do { cipher = try ProcessKeys.cipher(of: nextFrame(), at: path) } catch { throw ControlError("\(error)") }
    var (plain, count) = (Data(data[..<start]), 0)
    while !rest.isEmpty {
      guard let records = cipher.open(nextFrame(), context: "\(count)") else {
        throw ControlError("\(path) is damaged")
      }
      plain += records
      count += 1
    }
    return plain
  }

  /// Writes the changes to a volume that has been restored to the commit `after`.
  ///
  /// A page image replaces whatever the earlier changes have made of its page, so images and log records can be applied
  /// together in LSN order.
  func apply(to volume: Volume) throws {
    var pages: [PageID: [UInt8]] = [:]
    func flush() throws {
      guard !pages.isEmpty else { return }
      let sorted = pages.sorted { $0.key < $1.key }
      try volume.waitUntilDurable(volume.write { for (page, bytes) in sorted { $0.write(page, at: 0, bytes) } })
      pages.removeAll()
    }
    for change in changes {
      let (page, kind) = (change.header.page, change.header.kind)
      var bytes = pages[page] ?? [UInt8](repeating: 0, count: volume.pageSize)
      try bytes.withUnsafeMutableBytes { target in
        if kind == .delta, pages[page] == nil { try volume.read(page, at: nil, into: target) }
        try change.payload.withUnsafeBytes { try RecordPayload.apply(kind: kind, payload: $0, to: target) }
      }
      pages[page] = bytes
      if pages.count >= Self.batchPages { try flush() }
    }
    try flush()
  }
}

extension BackupSource {
  /// Returns the identifier of another backup history that contains the commit before the lost ones.
  ///
  /// A cluster begins a new history when its backup has commits that its volume lacks, as can happen when commits are
  /// lost. The commit `lost.after` may therefore be in an earlier history. The result is nil if this history contains
  /// the commit, or if none does.
  package func earlierBackup(for lost: LostCommitFiles) throws -> String? {
    let (cluster, after, place) = (try manifest().cluster, lost.after, history.place)
    let (found, failure) = try blocking { () async throws(BackupError) -> ([String], String?) in
      var found: [String] = []
      var failure: String?
      for (other, name) in try await BackupHistory.all(in: place) where name == cluster {
        do throws(BackupError) {
          if try await other.resolve(.lsn(after.value)).commit.lsn == after { found.append(other.identifier) }
        } catch {
          if error.code == .notRestorable || error.code == .notFound { continue }
          failure = "the backup \(other.identifier) may contain LSN \(after), but cannot be read: \(error)"
        }
      }
      return (found, failure)
    }
    guard !found.contains(history.identifier) else { return nil }
    if let failure { throw ControlError("\(failure); try again, or choose a backup with --backup") }
    guard found.count <= 1 else {
      throw ControlError(
        "the backups \(found.joined(separator: " and ")) contain LSN \(after); choose one with --backup")
    }
    return found.first
  }
}
