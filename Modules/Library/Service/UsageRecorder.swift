import Borealis
import BorealisClusterDirectory
import BorealisSystem
import Foundation
import Synchronization

/// Adds a cluster's use of compute, storage and I/O to `usage.json`, from which costs are estimated.
///
/// It saves once a minute, so a crash loses at most the last minute.
final class UsageRecorder: Sendable {
  private let cluster: Cluster
  private let directory: String
  /// The usage since this process started that has already been added to the file; the lock is held during a write.
  private let saved = Guarded(Usage())

  init(_ cluster: Cluster, directory: String) { (self.cluster, self.directory) = (cluster, directory) }

  /// Saves once a minute until the task is canceled; if several saves fail in a row, only the first prints a warning.
  func run() async {
    var isFailing = false
    while (try? await Task.sleep(for: .seconds(60))) != nil { isFailing = await !saveOrWarn(isQuiet: isFailing) }
  }
  @discardableResult
  func saveOrWarn(isQuiet: Bool = false) async -> Bool {
    do { try await save() } catch {
      if !isQuiet { LineWriter.errors.add("warning: \(error)") }
      return false
    }
    return true
  }
  /// Saves the usage durably; what could not be written is added the next time.
  func save() async throws(ControlError) {
    let usage = await cluster.usage
    try await onThread(throwing: { [self] () throws(ControlError) in
      try saved.withLock { saved throws(ControlError) in
        // A concurrent call may already have saved newer values.
        guard usage.seconds > saved.seconds else { return }
        var (file, new) = (try UsageFile.load(from: directory), usage)
        new.add(saved, times: -1)
        file.add(new, at: SystemClock.wallClock)
        try file.save(in: directory)
        saved = usage
      }
    })
  }
}
