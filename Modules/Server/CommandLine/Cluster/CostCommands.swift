import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisSQLShell
import BorealisService
import BorealisSystem
import Foundation

/// `borealis cost`.
struct CostCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cost", abstract: "Show what a cluster would be billed, with Standard and with I/O-Optimized.",
    discussion: "It works whether the cluster runs or not, and wakes none that is paused.")
  @Argument(help: "The cluster's directory.") var directory: String?
  @Option(help: "A year, a month or a day in UTC: 2026, 2026-12, 2026-12-22. Default: this month.") var period: String?
  @Flag(help: "Print the price book, as a file to change and to give to --prices.") var printPrices = false
  @OptionGroup var billing: BillingOptions

  func validate() throws {
    if directory == nil, !printPrices { throw ValidationError("give the cluster's directory") }
    if let period, period.wholeMatch(of: /\d{4}(-\d\d){0,2}/) == nil {
      throw ValidationError("--period is '\(period)'; write 2026, 2026-12 or 2026-12-22")
    }
  }
  func run() throws {
    let book = try billing.book()
    guard let directory, !printPrices else { return print(book.text) }
    guard let file = try ClusterFile.load(from: directory) else {
      throw ControlError("\(directory) holds no cluster: is the path right?")
    }
    if ControlClient.isRunning(directory) {
      do throws(ControlError) {
        try ControlClient(directory: directory).ask(ControlRequest(.saveUsage), within: ControlClient.patience)
      } catch { tell("warning: the last minute may be missing: \(error)") }
    }
    let period = period ?? String(utc(SystemClock.wallClock).prefix(7))
    let usage = try UsageFile.load(from: directory).usage(in: period)
    let bill = Bill(usage, prices: book)
    guard !billing.json else { return try billing.print(bill) }
    guard usage.seconds > 0 else { return print("\(file.identifier) has not run in \(period).") }
    let paused = usage.pausedSeconds > 0 ? ", paused for \(duration(usage.pausedSeconds))" : ""
    print(printable("\(file.identifier) in \(period): \(duration(usage.seconds))\(paused). \(billing.title(book))"))
    print(bill)
    let tier = try file.tier()
    let month = tier.amounts(of: Bill(usage.month, prices: book)).total
    print(
      "Its tier is \(tier == .standard ? "Standard" : "I/O-Optimized"); a whole month like this would cost \(fixed(month, 2))."
    )
    if file.engine == "postgresql" {
      print("The writes are PostgreSQL's log and its pages. Aurora would count the log alone.")
    }
  }
}

/// `borealis capacity`.
struct CapacityCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "capacity", abstract: "Try scalers on a recorded load: the sizes that they would give, and the bill.",
    discussion: """
      `borealis up --record-load FILE` records a trace. One of your own is a CSV file with the columns time (seconds \
      since 1970) and processors (in use).
      """)
  /// A month of four instances, second by second.
  private static let bytesMax = 1 << 30

  @Argument(help: "The trace.") var trace: String
  @Option(help: "A class or a range; may be given several times, to compare.") var scaler = ["serverless 0.5-16"]
  @Option(
    help: ArgumentHelp("Share the readers' load among readers that come and go: '1-8 cpu 0.6'.", valueName: "scaler"))
  var readerScaling: String?
  @OptionGroup var billing: BillingOptions

  /// One line of `--json`.
  private struct Outcome: Encodable {
    let scaler: String
    let changes: Int
    let shortSeconds: UInt64
    let points: [Forecast.Point]
    /// Of 730 hours that are like the trace.
    let month: Bill
  }

  func run() throws {
    let scalers = try scaler.map(BuiltInScalers.capacity(named:))
    let (readers, book) = (try readerScaling.map(BuiltInScalers.readers(named:)), try billing.book())
    let load = try read()
    for (name, scaler) in zip(scaler, scalers) {
      let forecast = Forecast(load, capacity: scaler, readers: readers)
      let bill = Bill(forecast.usage.month, prices: book)
      guard !billing.json else {
        try billing.print(
          Outcome(
            scaler: name, changes: forecast.changes, shortSeconds: forecast.shortSeconds, points: forecast.points,
            month: bill))
        continue
      }
      print("\(name), \(forecast.summary)\n\n\(forecast.picture())\n")
      print(printable("A month like this. \(billing.title(book))") + "\n\(bill)\n")
    }
  }
  private func read() throws -> LoadTrace {
    guard let file = FileHandle(forReadingAtPath: trace) else {
      throw ControlError("\(trace) cannot be read: \(Files.reason())")
    }
    let size = (try? FileManager.default.attributesOfItem(atPath: trace))?[.size] as? Int ?? 0
    guard size <= Self.bytesMax else { throw ControlError("\(trace) has more than 1 GiB; give a part of it") }
    if size > 32 << 20 { tell("reading \(ByteCount(UInt64(size))) of load") }
    guard let text = ScriptText.decode((try? file.read(upToCount: Self.bytesMax)) ?? Data()) else {
      throw ControlError("\(trace) is no text in UTF-8 or UTF-16: save it as CSV")
    }
    do { return try LoadTrace(text: text) } catch { throw ControlError(printable("\(trace), \(error)")) }
  }
}

/// The prices of a bill, and its form.
struct BillingOptions: ParsableArguments {
  @Option(help: ArgumentHelp("A price book. Default: \(PriceBook.auroraUSEast1.name).", valueName: "file"))
  var prices: String?
  @Flag(help: "As JSON, one object a line.") var json = false

  func book() throws(ControlError) -> PriceBook {
    let book = try prices.map(PriceBook.load) ?? .auroraUSEast1
    if let days = book.ageInDays, days > 180 { tell("warning: the prices are \(days) days old; --prices gives others") }
    return book
  }
  func title(_ book: PriceBook) -> String { "Prices of \(book.name), \(book.date):" }
  func print(_ value: some Encodable) throws {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys]
    Swift.print(String(decoding: try encoder.encode(value), as: UTF8.self))
  }
}
