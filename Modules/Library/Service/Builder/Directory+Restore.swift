public import Borealis
import BorealisClusterDirectory
import BorealisSystem

extension Directory {
  /// Restores a backup with its settings into this empty directory, as `borealis restore` does.
  ///
  /// The new cluster is not started.
  ///
  /// - Parameters:
  ///   - source: A cluster directory, or the address of a backup destination.
  ///   - point: The point in time or the snapshot.
  ///   - name: The name of the new cluster, or nil if it replaces the original, which must be stopped. A replacement
  ///     takes over the original's name, ports and passwords.
  ///   - password: The original's superuser password, which decrypts the secrets in its backup.
  ///   - keys: The keys of an encrypted backup, which are not needed if `source` is a cluster directory. The last key
  ///     also encrypts the new cluster.
  ///   - edit: Changes the settings of the new cluster.
  /// - Returns: A sentence for each difference from the original.
  @discardableResult
  public func restore(
    from source: String, to point: PointInTime = .latest, as name: String?, password: String? = nil,
    keys: [any KeyProvider] = [], _ edit: @escaping @Sendable (inout ClusterFile) -> Void = { _ in }
  ) async throws -> [String] {
    for key in keys { PluginRegistry.register(key) }
    return try await onThread(throwing: {
      let backup = try BackupSource(source, named: nil, for: point, keys: keys.map(\.name))
      guard var definition = try backup.definition() else {
        throw ControlError("this backup has no settings; restore it with `Cluster.restore` or `borealis restore`")
      }
      if let password { try definition.unlock(password: password) }
      if name == nil { definition.enforcePassword() }
      var file = name.map(definition.copy(named:)) ?? definition.replacement()
      file.key = try backup.inheritedKey()
      if name != nil { file.disableActionsOfOriginal() }
      edit(&file)
      if name == nil { try backup.checkOriginalIsStopped(before: file) }
      _ = try backup.makeCluster(
        file, in: path, at: backup.resolve(point), isCopied: true, replacing: name == nil ? definition : nil)
      return definition.differences(of: file, isReplacement: name == nil)
    })
  }
}
