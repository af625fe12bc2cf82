import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// Reads and writes what a backup destination knows about the identity of one history's cluster.
///
/// A succession is the object `successors/HISTORY-TIME`. It is outside the history's folder and never encrypted, so
/// that no key is needed here. So is a waiver, `waivers/HISTORY-EXPIRY`. Each call has a timeout, because a
/// cluster must start without its destination.
struct BackupWitness: Sendable {
  private static let timeoutMilliseconds: UInt64 = 5000

  private let place: BackupDestination
  private let history: String
  private var sink: any BackupSink { place.unspooled.storedSink }
  private var prefix: String { "successors/\(history)-" }
  private var waiverPrefix: String { "waivers/\(history)-" }
  /// The record that this history has commits which a directory lacks.
  var outdating: Succession {
    var succession: Succession = Succession(.outdated, by: place.location, at: SystemClock.wallClock)
    succession.successorID = history
    return succession
  }

  init(_ history: BackupHistory) { (place, self.history) = (history.place, history.identifier) }
  /// Finds the history that the cluster in a directory has written last, or returns nil if there is none; blocks.
  init?(_ backup: Backup, in directory: String) {
    guard backup.isOn, let history = BackupState.load(from: directory)?.history else { return nil }
    (place, self.history) = (backup.place ?? .beside(directory), history)
  }

  /// Adds the newest succession to the facts, and returns false if the destination has not answered in time.
  @discardableResult
  func addSuccession(to facts: inout IdentityFacts) async -> Bool {
    let answer: Succession?? = await withTimeout(milliseconds: Self.timeoutMilliseconds) { await newestSuccession() }
    guard let answer else { return false }
    facts.successionInBackup = answer
    if let lsn = answer?.lsn { facts.hasOutlivedSalvage = await findCommits(after: lsn) == true }
    return true
  }
  private func newestSuccession() async -> Succession? {
    guard let name = try? await sink.listAll(prefix).last?.name, let bytes = try? await sink.read(name, nil) else {
      return nil
    }
    return try? StoredJSON.decode(String(decoding: bytes, as: UTF8.self), at: name) as Succession
  }
  /// Returns whether the history has a log file that ends after an LSN, or nil if the destination does not say.
  func findCommits(after lsn: UInt64, isUrgent: Bool = false) async -> Bool? {
    // The name of a log file begins with its last LSN and a hyphen, which sorts before a full stop.
    let folder: String = history + "/log/"
    let answer: Bool?? = await withTimeout(milliseconds: isUrgent ? 500 : Self.timeoutMilliseconds) {
      try? await !sink.list(folder, after: folder + hexadecimal(lsn, digits: 16) + ".", limit: 1).isEmpty
    }
    return answer ?? nil
  }

  /// Records that a volume may continue without the history's later commits, and returns whether that has succeeded.
  func storeWaiver() async -> Bool {
    let name: String =
      waiverPrefix + hexadecimal(SystemClock.wallClock + Duration.seconds(3600).nanoseconds, digits: 16)
    return await withTimeout(milliseconds: 2 * Self.timeoutMilliseconds) {
      (try? await sink.write(name, [1])) != nil
    } ?? false
  }
  /// Returns whether the history has a waiver that has not expired, and deletes it so that it counts only once.
  func takeWaiver() async -> Bool {
    let now: String = waiverPrefix + hexadecimal(SystemClock.wallClock, digits: 16)
    return await withTimeout(milliseconds: 2 * Self.timeoutMilliseconds) {
      let waivers: [String] = ((try? await sink.listAll(waiverPrefix)) ?? []).map(\.name)
      for name in waivers { try? await sink.delete(name) }
      return waivers.contains { $0 > now }
    } ?? false
  }

  /// Stores a succession, and returns whether the destination has accepted it.
  func store(_ succession: Succession) async -> Bool {
    let name: String = prefix + hexadecimal(succession.time, digits: 16)
    return await withTimeout(milliseconds: 2 * Self.timeoutMilliseconds) {
      (try? await sink.write(name, Array(StoredJSON.encode(succession).utf8))) != nil
    } ?? false
  }
  /// Deletes the successions from a time on, as far as the destination allows it.
  func removeSuccessions(since time: UInt64 = 0) async {
    let first: String = prefix + hexadecimal(time, digits: 16)
    _ = await withTimeout(milliseconds: 2 * Self.timeoutMilliseconds) {
      for object in (try? await sink.listAll(prefix)) ?? [] where object.name >= first {
        try? await sink.delete(object.name)
      }
    }
  }
}
