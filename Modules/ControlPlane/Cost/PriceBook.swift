/// Prices as they were somewhere on some day: a provider's, or those of one's own machines.
///
/// A GB is 2³⁰ bytes, and a month 730 hours, as on AWS's bills.
public struct PriceBook: Hashable, Sendable, Codable {
  /// The prices of one storage tier, each 0 or more.
  public struct Rates: Hashable, Sendable, Codable {
    /// An ACU of a serverless instance, for an hour.
    public var acuHour: Double
    /// An hour of an instance, by the name of its class; nil or without the class: by `provisionedACUHour`.
    public var instanceHour: [String: Double]?
    /// An hour of each ACU, that is 2 GiB, of a provisioned instance whose class has no price.
    public var provisionedACUHour: Double
    /// A GB of the volume, for a month.
    public var storageGBMonth: Double
    /// A million reads or writes.
    public var millionIOs: Double
    /// A GB of backup beyond the size of the volume, for a month.
    public var backupGBMonth: Double

    /// Makes the prices of a tier.
    public init(
      acuHour: Double, instanceHour: [String: Double]? = nil, provisionedACUHour: Double, storageGBMonth: Double,
      millionIOs: Double, backupGBMonth: Double
    ) {
      (self.acuHour, self.instanceHour, self.provisionedACUHour) = (acuHour, instanceHour, provisionedACUHour)
      (self.storageGBMonth, self.millionIOs, self.backupGBMonth) = (storageGBMonth, millionIOs, backupGBMonth)
    }
  }
  static let secondsOfMonth = 730.0 * 3600

  /// The version of this format.
  public var format = 1
  /// Whose prices these are.
  public var name: String
  /// The day on which they were noted, `2026-12-22`.
  public var date: String
  /// The currency, `USD`.
  public var currency: String
  /// Where they come from.
  public var source: String?
  /// The prices of Standard.
  public var standard: Rates
  /// The prices of I/O-Optimized.
  public var ioOptimized: Rates

  /// Makes a book.
  public init(name: String, date: String, currency: String, source: String? = nil, standard: Rates, ioOptimized: Rates)
  {
    (self.name, self.date, self.currency, self.source) = (name, date, currency, source)
    (self.standard, self.ioOptimized) = (standard, ioOptimized)
  }

  /// Aurora's prices on demand in us-east-1.
  ///
  /// It has no price of a class, since published ones disagree: db.r6g.large is given with 0.22 to 0.30 an hour.
  /// Classes are estimated by their size, from the middle of that.
  public static let auroraUSEast1 = PriceBook(
    name: "Aurora in us-east-1", date: "2026-12-22", currency: "USD",
    source: "AWS's FAQ and blog on Aurora I/O, and published copies of the AWS Price List for ACU-hours; "
      + "provisioned instances are estimated from db.r6g.large at 0.26",
    standard: Rates(
      acuHour: 0.12, provisionedACUHour: 0.0325, storageGBMonth: 0.10, millionIOs: 0.20, backupGBMonth: 0.021),
    ioOptimized: Rates(
      acuHour: 0.16, provisionedACUHour: 0.04225, storageGBMonth: 0.225, millionIOs: 0, backupGBMonth: 0.021))
}
