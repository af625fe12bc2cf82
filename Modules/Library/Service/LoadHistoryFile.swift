import Borealis
import BorealisSystem

/// Keeps the past load of a cluster in `load-history.csv`, from which a predictive scaler forecasts after a restart.
///
/// The file has the format of `LoadTrace`. Only the forecast depends on it, so a failure is only a warning.
struct LoadHistoryFile: Sendable {
  let path: String

  init(in directory: String) { path = directory + "/load-history.csv" }

  /// Reads the history, which is empty if the file is missing or invalid.
  func load() async -> LoadHistory {
    await onThread {
      guard let text = Files.text(of: path, bytesMax: 1 << 30) else { return LoadHistory() }
      do throws(LoadTraceError) { return LoadHistory(try LoadTrace(text: text)) } catch {
        LineWriter.errors.add("warning: \(path) is ignored, and predictive scalers start without a history: \(error)")
        return LoadHistory()
      }
    }
  }

  /// Saves the history after the first measurement and then every five minutes, until the cluster stops.
  ///
  /// Nothing is saved while the cluster has no predictive scaler.
  func keep(_ cluster: Cluster) async {
    var (savedAt, hasWarned) = (ContinuousClock.Instant?.none, false)
    for await _ in cluster.loads {
      if let savedAt, savedAt.duration(to: .now) < .seconds(300) { continue }
      guard await cluster.hasPredictiveScaler else { continue }
      savedAt = .now
      let history = await cluster.loadHistory
      do {
        try await onThread(throwing: { () throws in try Files.write(LoadTrace(history).text, to: path, mode: 0o666) })
        hasWarned = false
      } catch {
        if !hasWarned { LineWriter.errors.add("warning: the load history cannot be saved in \(path): \(error)") }
        hasWarned = true
      }
    }
  }
}
