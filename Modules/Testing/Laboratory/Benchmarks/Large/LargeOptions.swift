import ArgumentParser

/// The options of the benchmarks whose data exceeds the memory.
struct LargeOptions: ParsableArguments, Sendable {
  enum Side: String, CaseIterable, ExpressibleByArgument, Sendable { case peer, cluster }

  @Option(help: "The memory of each of the three machines in the large- benchmarks, in MiB.")
  var largeMemory: Int = 1024
  @Option(help: "The size of their data as a multiple of that memory. The disk needs about nine times this size.")
  var largeMultiple: Double = 4
  @Option(help: "The duration of each measurement of their random reads, in seconds.") var largeReadSeconds: Int = 15
  @Option(help: "The duration of their transactions, in seconds. A run below 600 may include no base backup.")
  var largeWriteSeconds: Int = 600
  @Option(
    help: "The longest time for which they fill a local cache, in seconds. After the load they wait twice as long.")
  var largeWaitSeconds: Int = 150
  @Option(help: "The number of their rounds, each of which loads the data again.") var largeRounds: Int = 1
  @Option(help: "Run only this side of them. Default: the peer, and then the cluster.") var largeSide: Side?
  @Flag(help: "Keep their last deployment running until Ctrl-C, and print its address and its processes.")
  var largeKeep: Bool = false
  @Option(
    parsing: .unconditional,
    help: ArgumentHelp("Further options of their `borealis up`, separated by spaces.", valueName: "options"))
  var largeUp: String?

  var memoryBytes: UInt64 { UInt64(largeMemory) << 20 }
  var dataBytes: Int { Int(Double(memoryBytes) * largeMultiple) }

  func validate() throws {
    guard (256...65_536).contains(largeMemory), (0.01...100).contains(largeMultiple), dataBytes <= 256 << 30 else {
      throw ValidationError(
        "--large-memory must be from 256 to 65536, --large-multiple from 0.01 to 100, and the data at most 256 GiB")
    }
    guard [largeReadSeconds, largeWriteSeconds, largeWaitSeconds, largeRounds].allSatisfy((1...86_400).contains) else {
      throw ValidationError("the durations of the large- benchmarks and --large-rounds must be from 1 to 86400")
    }
  }
}
