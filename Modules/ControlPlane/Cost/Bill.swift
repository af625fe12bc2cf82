/// The cost of a cluster's usage in both storage tiers, and the amount of I/O above which I/O-Optimized is cheaper.
public struct Bill: Hashable, Sendable, Codable {
  /// The unrounded costs in one tier, in the currency of the price book.
  public struct Amounts: Hashable, Sendable, Codable {
    /// The cost of the instances.
    public let compute: Double
    /// The cost of storing the volume.
    public let storage: Double
    /// The cost of reads and writes.
    public let io: Double
    /// The cost of storing the backup.
    public let backup: Double
    /// The sum of the four costs.
    public let total: Double

    init(_ usage: Usage, _ rates: PriceBook.Rates) {
      compute = usage.provisioned.sorted { $0.key < $1.key }.reduce(usage.acuSeconds / 3600 * rates.acuHour) {
        $0 + $1.value.seconds / 3600 * (rates.instanceHour?[$1.key] ?? $1.value.acu * rates.provisionedACUHour)
      }
      storage = Bill.gbMonths(usage.storageByteSeconds) * rates.storageGBMonth
      io = (usage.writeIOs + usage.readIOs) / 1e6 * rates.millionIOs
      backup = Bill.gbMonths(usage.backupByteSeconds) * rates.backupGBMonth
      total = compute + storage + io + backup
    }
  }
  /// The amount of I/O at which both tiers would cost the same, with all other usage unchanged.
  public struct BreakEven: Hashable, Sendable, Codable {
    /// The number of reads and writes.
    public let ios: Double
    /// The share of these I/Os in the Standard bill, from 0 to 1.
    public let share: Double
  }
  /// The usage that is billed.
  public let usage: Usage
  /// The prices.
  public let book: PriceBook
  /// The costs in the Standard tier.
  public let standard: Amounts
  /// The costs in the I/O-Optimized tier.
  public let ioOptimized: Amounts
  /// The amount of I/O above which I/O-Optimized is cheaper.
  ///
  /// It is nil if I/O-Optimized does not charge less for I/O than Standard, or if its other costs are no higher.
  public let breakEven: BreakEven?

  /// Calculates the bill.
  public init(_ usage: Usage, prices book: PriceBook = .auroraUSEast1) {
    (self.usage, self.book) = (usage, book)
    standard = Amounts(usage, book.standard)
    ioOptimized = Amounts(usage, book.ioOptimized)
    let rest = standard.total - standard.io
    let surcharge = ioOptimized.total - ioOptimized.io - rest
    let saving = book.standard.millionIOs - book.ioOptimized.millionIOs
    guard surcharge > 0, saving > 0 else {
      breakEven = nil
      return
    }
    let cost = surcharge / saving * book.standard.millionIOs
    breakEven = BreakEven(ios: surcharge / saving * 1e6, share: cost / (rest + cost))
  }

  static func gbMonths(_ byteSeconds: Double) -> Double { byteSeconds / Double(1 << 30) / PriceBook.secondsOfMonth }
}
