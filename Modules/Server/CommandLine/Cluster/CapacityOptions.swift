import ArgumentParser
import Borealis
import BorealisClusterDirectory

/// The scaling and billing options of `borealis up`, which apply at any start and are saved in `cluster.json`.
struct CapacityOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Add and remove readers automatically: '1-8 cpu 0.6' or '1-8 connections 100' (target tracking), \
      'predictive 1-8 cpu 0.6', 'step 1-8 cpu above 0.7 add 2 below 0.3 remove 1', or none. Default: none.
      """, valueName: "scaler"))
  var readerScaling: String?
  @Option(help: "The storage tier for cost estimates: standard or io-optimized. Default: standard.") var tier: String?

  func applied(to known: ClusterFile) throws -> ClusterFile {
    var file = known
    if let readerScaling {
      file.readerScaling =
        readerScaling == "none" ? nil : BuiltInScalers.name(of: try BuiltInScalers.readerScaler(named: readerScaling))
    }
    if let tier {
      file.storageTier = tier.lowercased()
      if try file.tier() == .standard { file.storageTier = nil }
    }
    return file
  }
}
