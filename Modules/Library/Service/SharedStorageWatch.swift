import Borealis
import BorealisClusterDirectory
import BorealisSystem

/// Reports the settings of a cluster's shared storage that endanger its commits, which an operator can change anytime.
final class SharedStorageWatch: ClusterFeature {
  private static let interval: Duration = .seconds(10)

  private let storage: any SharedStorage
  private let problems: Guarded<[String]> = Guarded([])
  private let task: Guarded<Task<Void, Never>?> = Guarded(nil)

  /// Returns nil unless the volume is on shared storage.
  init?(_ definition: DefinitionService) {
    guard let storage = definition.fileWriter.shared?.storage else { return nil }
    self.storage = storage
  }

  func start(with hooks: inout ManagementService.Hooks) async {
    await refresh()
    let repeating: Task<Void, Never> = Task { [self] in
      while (try? await Task.sleep(for: Self.interval)) != nil { await refresh() }
    }
    task.withLock { $0 = repeating }
  }
  func described(_ status: ClusterStatus) async -> ClusterStatus {
    var status: ClusterStatus = status
    status.addDefinitionProblems(problems.withLock { $0 })
    return status
  }
  func stop() async { task.withLock { $0 }?.cancel() }

  /// Keeps the previous problems if the storage does not answer, which other findings report.
  private func refresh() async {
    guard let found = await onThread({ [storage] in try? storage.unsafeSettings() }) else { return }
    problems.withLock { $0 = found }
  }
}
