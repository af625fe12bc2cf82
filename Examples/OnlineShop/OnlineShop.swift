import Borealis

/// Replays one day of an online shop through four scalers, and compares their capacity and cost without a cluster.
///
///     swift run -c release OnlineShop
@main
struct OnlineShop {
  struct FalseClaim: Error { let claim: String }

  /// The visitors at each full hour, as a fraction of the evening peak; a newsletter is sent at 10:00.
  static let visitors: [Double] = [
    0.1, 0, 0, 0, 0, 0, 0.05, 0.15, 0.25, 0.3, 0.8, 0.45, 0.5, 0.4, 0.3, 0.3, 0.35, 0.45, 0.6, 0.85, 1, 0.8, 0.4, 0.2,
    0.1,
  ]
  /// A synthetic Monday; a real trace comes from `cluster.loads` or from `borealis up --record-load`.
  static let day = LoadTrace(
    (0..<1440).map { minute in
      let (hour, part) = (minute / 60, Double(minute % 60) / 60)
      let share = visitors[hour] * (1 - part) + visitors[hour + 1] * part
      var load = LoadTrace.Sample(
        processors: 2.8 * share, memoryWanted: .mebibytes(UInt64(6000 * share)), connections: Int(200 * share))
      (load.writeIOs, load.readIOs) = (400 * share, 50 * share)
      return LoadTrace.Moment(time: 1_797_811_200 + UInt64(minute) * 60, [load], storage: .gibibytes(80))
    })

  static func main() throws {
    let choices: [any CapacityScaler] = [
      .provisioned(.r6gXLarge), .serverless(0.5...16), .serverless(0...16),
      .serverless(0...16, schedule: [.weekdays(8..<22): 6...16]),
    ]
    let forecasts = choices.map { Forecast(day, capacity: $0) }
    print("\(forecasts[2].picture())\n")
    for (scaler, forecast) in zip(choices, forecasts) {
      print("\(BuiltInScalers.name(of: scaler) ?? ""), \(forecast.summary). The cost of a month of such days:")
      print("\(Bill(forecast.usage.month))\n")
    }
    guard forecasts[2].usage.pausedSeconds > 3 * 3600 else { throw FalseClaim(claim: "the cluster pauses at night") }
    guard forecasts.allSatisfy({ $0.shortSeconds == 0 }) else {
      throw FalseClaim(claim: "every scaler handles the evening peak")
    }
  }
}
