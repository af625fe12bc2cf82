import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisParsing
import BorealisService
import BorealisSystem
import Foundation

/// `borealis cost`.
struct CostCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cost", abstract: "Estimate the cost of a cluster in the Standard and I/O-Optimized tiers.",
    discussion: "The command works whether or not the cluster is running, and does not resume a paused cluster.")
  @Argument(help: "The cluster's directory.") var directory: String?
  @Option(help: "The year, month or day in UTC, as in 2026, 2026-12 or 2026-12-22. Default: this month.") var period:
    String?
  @Flag(help: "Print the price book as JSON, which you can edit and pass to --prices.") var printPrices = false
  @OptionGroup var billing: BillingOptions

  func validate() throws {
    if directory == nil, !printPrices {
      throw ValidationError("the cluster's directory is missing; specify it as the first argument")
    }
    if let period, period.wholeMatch(of: /\d{4}(-\d\d){0,2}/) == nil {
      throw ValidationError("'\(period)' is not a valid --period; use a form such as 2026, 2026-12 or 2026-12-22")
    }
  }
  func run() throws {
    let book = try billing.book()
    guard let directory, !printPrices else { return print(book.text) }
    guard let file = try ClusterFile.load(from: directory) else {
      throw ControlError("\(directory) does not contain a cluster; check the path")
    }
    if ControlClient.isRunning(directory) {
      do throws(ControlError) {
        try ControlClient(directory: directory).ask(ControlRequest(.saveUsage), within: ControlClient.timeoutSeconds)
      } catch { printToStderr("warning: the usage of the last minute may be missing: \(error)") }
    }
    let period = period ?? String(utc(SystemClock.wallClock).prefix(7))
    let usage = try UsageFile.load(from: directory).usage(in: period)
    let bill = Bill(usage, prices: book)
    guard !billing.json else { return try billing.print(bill) }
    guard usage.seconds > 0 else { return print("\(file.identifier) did not run in \(period).") }
    let paused = usage.pausedSeconds > 0 ? ", paused for \(duration(usage.pausedSeconds))" : ""
    print(printable("\(file.identifier) in \(period): \(duration(usage.seconds))\(paused). \(billing.title(book))"))
    print(bill)
    let tier = try file.tier()
    let month = tier.amounts(of: Bill(usage.month, prices: book)).total
    let estimate = usage.isTooShortToExtrapolate ? "" : " A full month of this usage would cost \(fixed(month, 2))."
    print("The cluster uses the \(tier == .standard ? "Standard" : "I/O-Optimized") tier.\(estimate)")
    if let log = file.engineKind.logName {
      print(
        "The write count includes \(file.engineKind.title)'s \(log) and its data pages. "
          + "Aurora would count only the log."
      )
    }
  }
}

/// `borealis capacity`.
struct CapacityCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "capacity", abstract: "Replay a recorded load to compare the capacity and the cost of scalers.",
    discussion: """
      `borealis up --record-load FILE` records a load trace. You can also write one as a CSV file with the columns \
      time (a date and time, or seconds since 1970) and processors (the number of CPUs in use).

      Repeat --scaler or --reader-scaling to compare every combination in a table. Predictive scalers learn during the \
      replay, so they need a trace of several days.
      """)
  /// The size limit of a load trace, which is enough for one sample per second of four instances for a month.
  private static let bytesMax = 1 << 30

  @Argument(help: "The file that contains the load trace.") var trace: String
  @Option(help: "An instance class, or a range such as 'serverless 0.5-16' or 'predictive 0.5-16'. Can be repeated.")
  var scaler = ["serverless 0.5-16"]
  @Option(
    help: ArgumentHelp(
      """
      Distribute the load of the readers over as many readers as this scaler chooses: '1-8 cpu 0.6', \
      'predictive 1-8 cpu 0.6' or 'step 1-8 cpu above 0.7 add 2 below 0.3 remove 1'. Can be repeated.
      """, valueName: "scaler"))
  var readerScaling: [String] = []
  @OptionGroup var billing: BillingOptions

  /// One line of `--json`.
  private struct Outcome: Encodable {
    let scaler: String
    let readerScaling: String?
    let changes: Int
    let shortSeconds: UInt64
    let overloads: Int
    let coldStarts: Int
    let points: [Forecast.Point]
    /// The bill for the trace's load, extrapolated to a month of 730 hours.
    let month: Bill

    var title: String { scaler + (readerScaling.map { " with readers \($0)" } ?? "") }
  }

  func run() throws {
    let scalers = try scaler.map(BuiltInScalers.capacity(named:))
    let readerScalers: [(name: String?, scaler: (any ReaderScaler)?)] =
      readerScaling.isEmpty ? [(nil, nil)] : try readerScaling.map { ($0, try BuiltInScalers.readerScaler(named: $0)) }
    let (book, load) = (try billing.book(), try read())
    var rows = [["Overloads", "Cold starts", "Undersized", "Resizes", "\(book.currency)/month", "Scaler"]]
    for (name, scaler) in zip(scaler, scalers) {
      for readers in readerScalers {
        let forecast = Forecast(load, capacity: scaler, readers: readers.scaler)
        let outcome = Outcome(
          scaler: name, readerScaling: readers.name, changes: forecast.changes, shortSeconds: forecast.shortSeconds,
          overloads: forecast.overloads, coldStarts: forecast.coldStarts, points: forecast.points,
          month: Bill(forecast.usage.month, prices: book))
        guard !billing.json else {
          try billing.print(outcome)
          continue
        }
        print("\(outcome.title), \(forecast.summary)\n\n\(forecast.picture())\n")
        print(printable("Estimated cost of a month with this load. \(billing.title(book))") + "\n\(outcome.month)\n")
        rows.append([
          "\(outcome.overloads)", "\(outcome.coldStarts)", duration(Double(outcome.shortSeconds)), "\(outcome.changes)",
          fixed(outcome.month.standard.total, 2), outcome.title,
        ])
      }
    }
    if rows.count > 2 { printComparison(rows) }
  }
  private func printComparison(_ rows: [[String]]) {
    let widths = rows[0].indices.dropLast().map { column in rows.map { $0[column].count }.max() ?? 0 }
    for row in rows {
      let figures = zip(row, widths).map { String(repeating: " ", count: $1 - $0.count) + $0 }
      print(printable((figures + row.suffix(1)).joined(separator: "  ")))
    }
    print(
      """

      An overload is a rise of the load above the capacity that an instance had at that moment. A cold start is the
      arrival of clients at a paused cluster. Undersized is the time for which the load still exceeded the capacity
      after the scalers had reacted. The cost is that of the Standard tier.
      """)
  }
  private func read() throws -> LoadTrace {
    guard let file = FileHandle(forReadingAtPath: trace) else {
      throw ControlError("\(trace) cannot be read: \(Files.reason())")
    }
    let size = (try? FileManager.default.attributesOfItem(atPath: trace))?[.size] as? Int ?? 0
    guard size <= Self.bytesMax else { throw ControlError("\(trace) is larger than 1 GiB; use a shorter trace") }
    if size > 32 << 20 { printToStderr("reading a load trace of \(ByteCount(UInt64(size)))") }
    guard let text = TextFile.text((try? file.read(upToCount: Self.bytesMax)) ?? Data()) else {
      throw ControlError("\(trace) \(TextFile.refusal)")
    }
    var notes: [String] = []
    defer { for note in notes { printToStderr(printable("note: \(trace): \(note)")) } }
    do { return try LoadTrace(text: text, notes: &notes) } catch {
      throw ControlError(printable("\(trace), \(error)"))
    }
  }
}

/// The options that select the prices and the output format of a cost estimate.
struct BillingOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The price book to use. Default: \(PriceBook.auroraUSEast1.name).", valueName: "file"))
  var prices: String?
  @Flag(help: "Print JSON, one object per line.") var json = false

  func book() throws(ControlError) -> PriceBook {
    let book = try prices.map(PriceBook.load) ?? .auroraUSEast1
    if let days = book.ageInDays, days > 180 {
      printToStderr("warning: the prices are \(days) days old; use --prices to supply current ones")
    }
    return book
  }
  func title(_ book: PriceBook) -> String { "Prices of \(book.name), \(book.date):" }
  func print(_ value: some Encodable) throws {
    Swift.print(try JSONText.checked(value, .escapingSlashes))
  }
}
