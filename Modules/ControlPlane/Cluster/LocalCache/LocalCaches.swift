import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// Decides whether and where the instances of a cluster have local caches, and creates them.
final class LocalCaches: Sendable {
  private let options: LocalCacheOptions
  /// The directory of the caches, or nil if the cluster has none.
  private let directory: String?
  private let log: History<ClusterEvent>
  private let state: Guarded<(space: LocalCacheSpace?, hasWarned: Bool)> = Guarded((nil, false))

  init(
    _ configuration: ClusterConfiguration, _ engine: any ComputeEngine, hasRemoteNodes: Bool, log: History<ClusterEvent>
  ) {
    (options, self.log) = (configuration.localCache, log)
    // With its nodes in the same process, SQLite reads a page from them as fast as from a cache.
    let helps: Bool =
      !configuration.storage.place.isEphemeral && (hasRemoteNodes || configuration.serverFolder(of: engine) != nil)
    let isWanted: Bool = options.isEnabled && (helps || options.directory != nil || options.size != nil)
    directory = isWanted ? configuration.localCacheDirectory(of: engine) : nil
  }

  /// Gives a writer or a reader its cache, and returns whether it has one.
  func addCache(to storage: EngineStorage) async -> Bool {
    guard let directory else { return false }
    return await onThread { [self] in
      do throws(SystemError) {
        if options.directory == nil, !Files.exists(directory) { try Files.makeDirectory(directory, mode: 0o711) }
        if let problem = options.problem { throw SystemError(.file, directory, problem) }
        guard options.directory != nil || options.size != nil || LocalDisk.holds(directory) else { return false }
        let new: LocalCacheSpace = LocalCacheSpace(in: directory, options)
        let space: LocalCacheSpace = state.withLock { state in
          state.space = state.space ?? new
          return state.space ?? new
        }
        try space.addCache(to: storage)
        return true
      } catch {
        guard !state.withLock({ exchange(&$0.hasWarned, with: true) }) else { return false }
        let message: String =
          "instances run without a local cache in \(directory), so more reads go to the storage nodes: \(error.detail)"
        log.add(EventNotice(.localCacheUnavailable, message))
        return false
      }
    }
  }
  /// Releases the share of a common budget that caches have held until they ended; blocks.
  func announceUse() { state.withLock { $0.space }?.announceUse() }
}

extension ClusterConfiguration {
  /// Returns the directory with the local files of the engine's servers, or nil if it has none.
  fileprivate func serverFolder(of engine: any ComputeEngine) -> String? {
    engine.unwrapped(as: (any SecretKeepingEngine).self)?.secrets(of: identifier).folder.path
  }
  fileprivate func localCacheDirectory(of engine: any ComputeEngine) -> String? {
    localCache.directory ?? serverFolder(of: engine) ?? localCache.clusterDirectory
  }
  /// Refuses a program's options for the local cache if they cannot work.
  ///
  /// A cluster directory has checked its setting when it was changed, and must also start after the disk has failed.
  func checkLocalCache(of engine: any ComputeEngine) async throws(ClusterError) {
    let options: LocalCacheOptions = localCache
    guard options.isEnabled, options.clusterDirectory == nil, options != LocalCacheOptions() else { return }
    guard localCacheDirectory(of: engine) != nil else {
      throw .refused("the local cache has a size, but this engine has no directory; set `localCache.directory`")
    }
    if let problem = await onThread({ options.problem }) { throw .refused("the local cache is invalid: \(problem)") }
  }
}
