import Borealis
import BorealisClusterDirectory
import BorealisSystem
import Foundation
import Synchronization

/// Adds what a cluster uses to `usage.json`, once a minute: kill -9 loses the last minute of the bill.
final class UsageKeeper: Sendable {
  private let cluster: Cluster
  private let directory: String
  /// What the file has of this run; held while the file is written.
  private let saved = Guarded(Usage())

  init(_ cluster: Cluster, directory: String) { (self.cluster, self.directory) = (cluster, directory) }

  /// Saves until the task is cancelled, and tells the first failure of each row of them.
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
  /// Durable on return; what could not be written is added the next time.
  func save() async throws(ControlError) {
    let usage = await cluster.usage
    try await onThread(throwing: { [self] () throws(ControlError) in
      try saved.withLock { saved throws(ControlError) in
        // Somebody who asked later was here first.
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
