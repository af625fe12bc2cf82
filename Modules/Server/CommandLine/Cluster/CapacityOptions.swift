import ArgumentParser

/// The scaling and billing options of `borealis up`, which are saved in `cluster.json` and may change at any start.
struct CapacityOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Add and remove readers automatically: '1-8 cpu 0.6' or '1-8 connections 100' (target tracking), \
      'predictive 1-8 cpu 0.6', 'step 1-8 cpu above 0.7 add 2 below 0.3 remove 1', or none. Default: none.
      """, valueName: "scaler"))
  var readerScaling: String?
  @Option(help: "The storage tier for cost estimates: standard or io-optimized. Default: standard.") var tier: String?

  var assignments: [Assignment?] {
    [
      Assignment("readerScaling", readerScaling, from: "--reader-scaling"),
      Assignment("storageTier", tier, from: "--tier"),
    ]
  }
}
