import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// Reads and writes what a backup destination knows about the identity of one history's cluster.
///
/// A succession is the object `successors/HISTORY-TIME`. It is outside the history's folder and never encrypted, so
/// that no key is needed here. Each call has a timeout, because a cluster must start without its destination.
struct BackupWitness: Sendable {
  private static let timeoutMilliseconds: UInt64 = 5000

  private let place: BackupDestination
  private let history: String
  private var sink: any BackupSink { place.unspooled.storedSink }
  private var prefix: String { "successors/\(history)-" }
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
    if let lsn = answer?.lsn { facts.hasOutlivedSalvage = await hasCommits(after: lsn) }
    return true
  }
  private func newestSuccession() async -> Succession? {
    guard let name = try? await sink.listAll(prefix).last?.name, let bytes = try? await sink.read(name, nil) else {
      return nil
    }
    return try? StoredJSON.decode(String(decoding: bytes, as: UTF8.self), at: name) as Succession
  }
  /// Returns whether the history is known to have a log file that ends after an LSN.
  func hasCommits(after lsn: UInt64) async -> Bool {
    // The name of a log file begins with its last LSN and a hyphen, which sorts before a full stop.
    let folder: String = history + "/log/"
    return await withTimeout(milliseconds: Self.timeoutMilliseconds) {
      (try? await sink.list(folder, after: folder + hexadecimal(lsn, digits: 16) + ".", limit: 1))?.isEmpty == false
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
