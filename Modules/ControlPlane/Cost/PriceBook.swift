/// A dated list of prices, either from a cloud provider or for your own machines.
///
/// A GB is 2³⁰ bytes and a month is 730 hours, as on AWS's bills.
public struct PriceBook: Hashable, Sendable, Codable {
  /// The prices of one storage tier, each 0 or more.
  public struct Rates: Hashable, Sendable, Codable {
    /// The price per ACU-hour of a serverless instance.
    public var acuHour: Double
    /// The price per hour of each instance class; `provisionedACUHour` applies to classes that are not listed.
    public var instanceHour: [String: Double]?
    /// The price per hour for each ACU (2 GiB) of a provisioned instance whose class has no price.
    public var provisionedACUHour: Double
    /// The price per GB-month of the volume.
    public var storageGBMonth: Double
    /// The price per million reads or writes.
    public var millionIOs: Double
    /// The price per GB-month of backup beyond the size of the volume.
    public var backupGBMonth: Double

    /// Creates the prices of a tier.
    public init(
      acuHour: Double, instanceHour: [String: Double]? = nil, provisionedACUHour: Double, storageGBMonth: Double,
      millionIOs: Double, backupGBMonth: Double
    ) {
      (self.acuHour, self.instanceHour, self.provisionedACUHour) = (acuHour, instanceHour, provisionedACUHour)
      (self.storageGBMonth, self.millionIOs, self.backupGBMonth) = (storageGBMonth, millionIOs, backupGBMonth)
    }
  }
  static let secondsOfMonth = 730.0 * 3600

  /// The version of the price book's JSON format.
  public var format = 1
  /// The name of the provider or offering.
  public var name: String
  /// The date on which the prices were recorded, such as `2026-12-22`.
  public var date: String
  /// The currency, such as `USD`.
  public var currency: String
  /// The source of the prices.
  public var source: String?
  /// The prices of Standard.
  public var standard: Rates
  /// The prices of I/O-Optimized.
  public var ioOptimized: Rates

  /// Creates a price book.
  public init(name: String, date: String, currency: String, source: String? = nil, standard: Rates, ioOptimized: Rates)
  {
    (self.name, self.date, self.currency, self.source) = (name, date, currency, source)
    (self.standard, self.ioOptimized) = (standard, ioOptimized)
  }

  /// Aurora's on-demand prices in us-east-1.
  ///
  /// It lists no instance classes, because the published sources disagree: for db.r6g.large, they give 0.22 to 0.30 USD
  /// an hour. The Standard tier's `provisionedACUHour` is the middle of that range, divided by the 8 ACU of that class.
  public static let auroraUSEast1 = PriceBook(
    name: "Aurora in us-east-1", date: "2026-12-22", currency: "USD",
    source: "AWS's FAQ and blog on Aurora I/O, and published copies of the AWS Price List for ACU-hours; "
      + "provisioned instances are estimated from db.r6g.large at 0.26",
    standard: Rates(
      acuHour: 0.12, provisionedACUHour: 0.0325, storageGBMonth: 0.10, millionIOs: 0.20, backupGBMonth: 0.021),
    ioOptimized: Rates(
      acuHour: 0.16, provisionedACUHour: 0.04225, storageGBMonth: 0.225, millionIOs: 0, backupGBMonth: 0.021))
}
