import Borealis
import BorealisClusterDirectory
import BorealisDiskSpace
import BorealisSystem

/// The place and the budget of the local caches of all clusters that this process starts.
package struct MachineCaches: Sendable {
  private static let current: Guarded<MachineCaches?> = Guarded(nil)

  private let options: LocalCacheOptions
  private let directory: String
  private var budgetFile: String { directory + "/local-cache.lock" }

  /// Applies options to the clusters that start from now on, for the service in the absolute path `directory`.
  package static func use(_ options: LocalCacheOptions, in directory: String) {
    current.withLock { $0 = MachineCaches(options: options, directory: directory) }
  }
  /// The variables for the process of a cluster, as `NAME=value`.
  static var variables: [String] {
    guard let own = current.withLock({ $0 }) else { return [] }
    return [
      "\(LocalCacheOptions.variable)=\(own.options.text ?? "auto")",
      "\(LocalCacheOptions.budgetVariable)=\(own.budgetFile)",
    ]
  }
  /// The space on the disk of the service's directory that the caches give up when it is needed; blocks.
  static var reclaimableBytes: UInt64 {
    guard let own = current.withLock({ $0 }),
      Files.device(of: own.options.directory ?? own.directory) == Files.device(of: own.directory)
    else { return 0 }
    return SpaceClaims(file: own.budgetFile).amounts.reduce(0, +)
  }
}
