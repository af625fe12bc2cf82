import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisSystem
import Foundation

/// Checks the numbers and hashes of one audit chain, to find records that were removed, added or changed.
struct AuditChainCheck {
  private(set) var problems: [String] = []
  private(set) var count = 0
  private var first: UInt64?
  /// The number of the first record that must exist.
  ///
  /// When old records expire and are deleted, a record with this number in its `keptFrom` is added to the chain.
  private var keptFrom: UInt64 = 1
  private var last: (number: UInt64, hash: String?)?
  private let head: AuditHead?

  /// Begins a check.
  ///
  /// `head` has the number and hash of the chain's last record, and is available only in the cluster directory that the
  /// chain belongs to. Without `head`, records that are missing at the end cannot be detected.
  init(head: AuditHead?) { self.head = head }

  private static func range(_ first: UInt64, _ last: UInt64) -> String {
    first == last ? "record \(first) is missing" : "records \(first) to \(last) are missing"
  }
  mutating func add(_ line: ArraySlice<UInt8>) {
    guard let record = try? JSONDecoder().decode(AuditRecord.self, from: Data(line)), let number = record.number,
      (1..<UInt64.max).contains(number)
    else { return add(problem: "a line after record \(last?.number ?? 0) is not a record") }
    let hash = Crypto.sha256(Array(line)).hexDigits
    if let last, number > last.number + 1 {
      add(problem: Self.range(last.number + 1, number - 1))
    } else if let last, number <= last.number {
      add(problem: "record \(number) is repeated or out of order")
    } else if let known = last?.hash, known != record.previous {
      add(problem: "record \(number - 1) or \(number) was changed")
    }
    if number == head?.number, hash != head?.hash {
      add(problem: "record \(number) differs from the one that was stored")
    }
    first = first ?? number
    last = (number, hash)
    count = count + 1
    keptFrom = max(keptFrom, record.keptFrom ?? 1)
  }
  mutating func add(problem: String) { if problems.count < 100 { problems.append(problem) } }
  mutating func finish() {
    if let first, first > keptFrom { add(problem: Self.range(keptFrom, first - 1)) }
    let reached = last?.number ?? 0
    if let head, head.number > reached { add(problem: Self.range(reached + 1, head.number)) }
  }
}

extension AuditTrail {
  /// The result of a verification.
  package struct Verification: Sendable {
    package var records = 0
    /// The number of chains of other cluster directories, for which missing records at the end cannot be detected.
    package var otherChains = 0
    package var problems: [String] = []
  }

  /// Opens the trail of a cluster in a backup destination, for a caller that has no cluster directory.
  package static func stored(in place: BackupDestination, cluster: String, keys: [String]) throws(ControlError)
    -> AuditTrail
  {
    var file = ClusterFile(identifier: cluster, readers: 0, size: InstanceClass.localSmall.name)
    file.setKey(nil, reading: keys)
    let trail = try AuditTrail(file, in: "/dev/null")
    trail.state.withLock { $0.destination = place }
    return trail
  }
  /// Returns the names of the clusters that have a trail in a destination.
  package static func clusters(in place: BackupDestination) async throws -> [String] {
    try await folders(in: FolderSink(base: place.storedSink, folder: "audit/"))
  }
  private static func folders(in sink: any BackupSink) async throws -> [String] {
    var names: [String] = []
    // "0" is the character after "/", so a listing that starts after "NAME0" skips all objects in the folder "NAME/".
    while true {
      let page: [BackupObject] = try await sink.list("", after: names.last.map { $0 + "0" }, limit: 1)
      guard let name = page.first?.name else { return names }
      names.append(String(name.prefix { $0 != "/" }))
    }
  }
  private func chains(in place: BackupDestination) async throws -> [String] {
    try await Self.folders(in: FolderSink(base: place.storedSink, folder: "audit/\(name)/"))
  }

  /// Returns the stored records of all hosts from a time on, in the order of their times.
  ///
  /// Lines that are not records are skipped here, and `verify` reports them.
  package func records(since time: UInt64, onProblem: (String) -> Void) async throws -> [AuditRecord] {
    let place = try await destination()
    var records: [AuditRecord] = []
    for chain in try await chains(in: place) {
      let sink = self.sink(of: chain, in: place)
      // An object's name ends with the time of its last record, in hexadecimal.
      for object in try await sink.listAll("") where UInt64(object.name.suffix(16), radix: 16) ?? .max >= time {
        do throws(BackupSinkError) {
          records += try await sink.read(object.name, nil).split(separator: 10).compactMap {
            try? JSONDecoder().decode(AuditRecord.self, from: Data($0))
          }.filter { $0.time >= time }
        } catch {
          onProblem("chain \(chain) cannot be read completely: \(error)")
          if error.code != .damaged { break }
        }
      }
    }
    return records.sorted { $0.time < $1.time }
  }

  /// Checks all chains, and checks that the chain of this directory ends with the record that it stored last.
  package func verify(progress: (UInt64) -> Void) async throws -> Verification {
    let (place, stored) = (try await destination(), try await onThread(throwing: { [self] in try self.head() }))
    let head = stored?.location == place.location ? stored : nil
    var (result, bytes) = (Verification(), UInt64(0))
    for chain in Set(try await chains(in: place) + [head?.chain].compactMap(\.self)).sorted() {
      let sink = self.sink(of: chain, in: place)
      var check = AuditChainCheck(head: chain == head?.chain ? head : nil)
      for object in try await sink.listAll("") {
        do throws(BackupSinkError) {
          for line in try await sink.read(object.name, nil).split(separator: 10) { check.add(line) }
        } catch {
          guard error.code == .damaged || error.code == .notFound else { throw error }
          check.add(problem: "\(error)")
        }
        bytes += UInt64(object.size)
        progress(bytes)
      }
      check.finish()
      result.problems += check.problems.map { "chain \(chain): \($0)" }
      result.records += check.count
      result.otherChains += chain == head?.chain ? 0 : 1
    }
    return result
  }
}
