import ArgumentParser
import Borealis
import BorealisClusterDirectory

/// What `borealis up` is told of scaling and billing; it counts whenever it is given, and stays.
struct CapacityOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Readers that come and go: '1-8 cpu 0.6', '1-8 connections 100', or none. Default: none.", valueName: "scaler"))
  var readerScaling: String?
  @Option(help: "How storage and I/O would be billed: standard, io-optimized. Default: standard.") var tier: String?

  func applied(to known: ClusterFile) throws -> ClusterFile {
    var file = known
    if let readerScaling {
      file.readerScaling =
        readerScaling == "none" ? nil : BuiltInScalers.name(of: try BuiltInScalers.readers(named: readerScaling))
    }
    if let tier {
      file.storageTier = tier.lowercased()
      if try file.tier() == .standard { file.storageTier = nil }
    }
    return file
  }
}
