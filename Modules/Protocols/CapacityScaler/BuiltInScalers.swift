import BorealisClusterModel
import BorealisCore

/// A text that names no scaler.
public struct ScalerError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The text, what is wrong with it, and what would be right.
  public let description: String
}

/// The scalers of this package as the texts of the command line and of `cluster.json`.
///
///     db.r6g.large                                  a class; `db.` may be left out
///     3 GiB, 2 processors                           a size that is no class
///     serverless 0.5-16                             or serverless:0.5-16
///     serverless 0-16 pause 600                     seconds
///     serverless 0.5-4; mon-fri 8-18 +01:00 4-16    a schedule
///     1-8 cpu 0.6 cooldown 60/300; sat,sun 9:30-20 3-8      readers; or `connections 100`
///
/// Letter case and further spaces mean nothing.
public enum BuiltInScalers {
  /// The capacity scaler that a text names.
  public static func capacity(named text: String) throws(ScalerError) -> any CapacityScaler {
    let plain = text.lowercased().split(whereSeparator: \.isWhitespace).joined(separator: " ")
    if let size = InstanceClass.named(plain) ?? InstanceClass.named("db." + plain) ?? size(plain, name: text) {
      return ProvisionedScaler(size)
    }
    guard plain.hasPrefix("serverless") else {
      throw ScalerError(
        description:
          "'\(text)' is no instance class; there are \(InstanceClass.all.map(\.name).joined(separator: ", ")), "
          + "ranges such as 'serverless 0.5-16', and sizes such as '3 GiB, 2 processors'")
    }
    let wrong = ScalerError(
      description: "'\(text)' is not understood; write 'serverless 0.5-16', 'serverless 0-16 pause 300', or with a "
        + "schedule 'serverless 0.5-4; mon-fri 8-18 4-16'")
    guard let (words, schedule) = parts(plain.dropFirst(10).drop { $0 == ":" }, of: Double.self),
      let range = words.first.flatMap({ self.range($0, of: Double.self) })
    else { throw wrong }
    let pause = words.count == 3 && words[1] == "pause" ? seconds(words[2]) : nil
    guard words.count == 1 || pause != nil else { throw wrong }
    let scaler = ServerlessScaler(range, pauseAfter: pause, schedule: schedule)
    try check(text, scaler.problem)
    return scaler
  }

  /// The reader scaler that a text names.
  public static func readers(named text: String) throws(ScalerError) -> TargetTrackingScaler {
    let wrong = ScalerError(
      description: "'\(text)' is not understood; write '1-8 cpu 0.6', '1-8 connections 100 cooldown 60/300', or with a "
        + "schedule '1-8 cpu 0.6; mon-fri 8-18 3-8'")
    guard let (words, schedule) = parts(text.lowercased()[...], of: Int.self), words.count == 3 || words.count == 5,
      let range = range(words[0], of: Int.self)
    else { throw wrong }
    let target: TargetTrackingScaler.Target? =
      switch words[1] {
      case "cpu":
        (words[2].last == "%" ? Double(words[2].dropLast()).map { $0 / 100 } : Double(words[2])).map { .cpu($0) }
      case "connections": Int(words[2]).map { .connections($0) }
      default: nil
      }
    var cooldowns: [Duration?] = [TargetTrackingScaler.defaultCooldown]
    if words.count == 5 { cooldowns = words[3] == "cooldown" ? words[4].split(separator: "/").map(seconds) : [] }
    guard let target, cooldowns.count <= 2, let out = cooldowns.first ?? nil, let back = cooldowns.last ?? nil else {
      throw wrong
    }
    let scaler = TargetTrackingScaler(
      range, target: target, scaleOutCooldown: out, scaleInCooldown: back, schedule: schedule)
    try check(text, scaler.problem)
    return scaler
  }

  /// The text of a scaler of this package, with times in whole seconds; nil for others.
  public static func name(of scaler: any CapacityScaler) -> String? {
    if let provisioned = scaler as? ProvisionedScaler { return provisioned.instanceClass.name }
    guard let scaler = scaler as? ServerlessScaler else { return nil }
    func text(_ range: ClosedRange<Double>) -> String { "\(plain(range.lowerBound))-\(plain(range.upperBound))" }
    return "serverless \(text(scaler.range))" + (scaler.pauseAfter.map { " pause \($0.components.seconds)" } ?? "")
      + scaler.schedule.entries.map { "; \($0.window) \(text($0.bounds))" }.joined()
  }
  /// The text of a scaler of this package, with times in whole seconds; nil for others.
  public static func name(of scaler: any ReaderScaler) -> String? {
    guard let scaler = scaler as? TargetTrackingScaler else { return nil }
    func text(_ range: ClosedRange<Int>) -> String { "\(range.lowerBound)-\(range.upperBound)" }
    let target =
      switch scaler.target {
      case .cpu(let share): "cpu \(plain(share))"
      case .connections(let count): "connections \(count)"
      }
    let (out, back) = (scaler.scaleOutCooldown, scaler.scaleInCooldown)
    let isUsual = [out, back].allSatisfy { $0 == TargetTrackingScaler.defaultCooldown }
    return "\(text(scaler.range)) \(target)"
      + (isUsual ? "" : " cooldown \(out.components.seconds)/\(back.components.seconds)")
      + scaler.schedule.entries.map { "; \($0.window) \(text($0.bounds))" }.joined()
  }

  // MARK: Parts of the texts

  private typealias Number = LosslessStringConvertible & Comparable & Hashable & Sendable

  private static func check(_ text: String, _ problem: (reason: String, remedy: String)?) throws(ScalerError) {
    if let problem { throw ScalerError(description: "'\(text)' \(problem.reason); \(problem.remedy)") }
  }
  /// `3 gib`, or `3 gib, 0.375 processors`.
  private static func size(_ text: String, name: String) -> InstanceClass? {
    let words = text.split { $0 == " " || $0 == "," }
    guard words.count == 2 || words.count == 4 && words[3].hasPrefix("processor"), let amount = Double(words[0]),
      let unit = ["mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40][words[1]],
      let processors = words.count == 4 ? Double(words[2]) : amount * Double(unit) / Double(8 << 30),
      (Double(64 << 20)...Double(1 << 50)).contains(amount * Double(unit)), processors > 0, processors < 1e6
    else { return nil }
    return InstanceClass(
      name, processors: Int(processors.rounded(.up)), memory: ByteCount(UInt64(amount * Double(unit))))
  }
  /// The words before the first semicolon, and the windows after it.
  private static func parts<Bound: Number>(_ text: Substring, of: Bound.Type) -> ([Substring], Schedule<Bound>)? {
    let parts = text.split(separator: ";").map { $0.split(whereSeparator: \.isWhitespace) }.filter { !$0.isEmpty }
    var schedule: Schedule<Bound> = [:]
    for words in parts.dropFirst() {
      guard let window = window(words.dropLast()), let bounds = range(words[words.count - 1], of: Bound.self) else {
        return nil
      }
      schedule.add(window, bounds)
    }
    return parts.first.map { ($0, schedule) }
  }
  /// `1-8`, `1...8`, or one number.
  private static func range<Bound: Number>(_ text: Substring, of: Bound.Type) -> ClosedRange<Bound>? {
    let ends = text.replacing("...", with: "-").split(omittingEmptySubsequences: false) { $0 == "-" || $0 == "–" }
    guard ends.count <= 2, let least = Bound(String(ends[0])), let most = Bound(String(ends[ends.count - 1])),
      least <= most
    else { return nil }
    return least...most
  }
  private static func seconds(_ text: Substring) -> Duration? {
    Int32(text.last == "s" ? text.dropLast() : text).map { .seconds($0) }
  }
  /// `mon-fri 8-18`, `sat,sun 9:30-20 +01:00`, `daily 22-2`.
  private static func window(_ words: ArraySlice<Substring>) -> TimeWindow? {
    guard words.count == 2 || words.count == 3 else { return nil }
    var days: Set<TimeWindow.Day> = []
    for part in (words[0] == "daily" ? "mon-sun" : words[0]).split(separator: ",") {
      let ends = part.split(separator: "-").map { name in
        TimeWindow.Day.allCases.first { $0.name == name || "\($0)" == name }?.rawValue
      }
      guard ends.count <= 2, let first = ends.first ?? nil, let last = ends.last ?? nil else { return nil }
      for step in 0...(last - first + 7) % 7 { days.insert(TimeWindow.Day.allCases[(first + step) % 7]) }
    }
    let times = words[1].split(separator: "-").map(minutes)
    guard !days.isEmpty, times.count == 2, let from = times[0], let to = times[1], from < 1440 else { return nil }
    guard words.count == 3 else { return TimeWindow(days, from: from, to: to) }
    guard let sign = ["+": 1, "-": -1][words[2].prefix(1)], let offset = minutes(words[2].dropFirst()), offset < 1440
    else { return nil }
    return TimeWindow(days, from: from, to: to, utcOffsetMinutes: sign * offset)
  }
  /// `8` or `08:30`, up to 24.
  private static func minutes(_ text: Substring) -> Int? {
    let parts = text.split(separator: ":", omittingEmptySubsequences: false).map { UInt8($0) }
    guard parts.count <= 2, let hour = parts[0], let minute = parts.count == 2 ? parts[1] : 0, minute < 60 else {
      return nil
    }
    let minutes = Int(hour) * 60 + Int(minute)
    return minutes <= 1440 ? minutes : nil
  }
}
