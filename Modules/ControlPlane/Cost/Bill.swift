/// What a use costs in both storage tiers, and from which amount of I/O on I/O-Optimized is the cheaper one.
public struct Bill: Hashable, Sendable, Codable {
  /// The amounts of one tier, in the book's currency, not rounded.
  public struct Amounts: Hashable, Sendable, Codable {
    /// For instances.
    public let compute: Double
    /// For the volume.
    public let storage: Double
    /// For reads and writes.
    public let io: Double
    /// For the backup.
    public let backup: Double
    /// All four.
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
  /// The I/O with which both tiers would cost the same, beside this use of all else.
  public struct BreakEven: Hashable, Sendable, Codable {
    /// Reads and writes.
    public let ios: Double
    /// Their share of the bill of Standard, 0 to 1.
    public let share: Double
  }
  /// What was used.
  public let usage: Usage
  /// The prices.
  public let book: PriceBook
  /// What it costs with Standard.
  public let standard: Amounts
  /// What it costs with I/O-Optimized.
  public let ioOptimized: Amounts
  /// With more I/O than this, I/O-Optimized is cheaper; nil where more I/O does not speak for it, or none is needed.
  public let breakEven: BreakEven?

  /// Works the bill out.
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
