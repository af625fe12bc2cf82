import BorealisClusterModel
import BorealisCore
import BorealisParsing
import Synchronization

/// A text that does not describe a valid scaler.
public struct ScalerError: Error, Hashable, Sendable, CustomStringConvertible {
  /// A message with the text, the problem and the remedy.
  public let description: String
}

/// Converts the built-in scalers to and from the texts of the command line and `cluster.json`.
///
/// Letter case and extra spaces are ignored, and a duration without a unit is in seconds. These texts describe capacity
/// scalers:
///
///     db.r6g.large                                   an instance class; `db.` is optional
///     3 GiB, 2 processors                            a custom size
///     serverless 0.5-16                              a range in ACU; also serverless:0.5-16
///     serverless 0-16 pause 10m                      pauses after ten idle minutes
///     serverless 0.5-4; mon-fri 8-18 +01:00 4-16     with a schedule, which may also name a time zone (Europe/Berlin)
///     predictive 0.5-16 lead 900                     also accepts `pause` and a schedule
///
/// These texts describe reader scalers, all of which accept `connections` instead of `cpu`, a cooldown and a schedule:
///
///     1-8 cpu 0.6 cooldown 60/300; sat,sun 9:30-20 3-8
///     predictive 1-8 cpu 0.6 lead 900
///     step 1-8 cpu above 0.7 add 1 above 0.9 add 3 below 0.3 remove 1
///
/// `lead` is how far ahead a predictive scaler looks. `cooldown` gives the minimum times from one change to the next
/// addition and to the next removal of readers.
public enum BuiltInScalers {
  /// Parses the text of a built-in capacity scaler.
  ///
  /// - Throws: A `ScalerError` if the text is malformed or a setting is out of range.
  public static func capacity(named text: String) throws(ScalerError) -> any CapacityScaler {
    let plain = text.lowercased().split(whereSeparator: \.isWhitespace).joined(separator: " ")
    if let own = NamedScalers.capacity.withLock({ $0[plain] }) { return NamedScaler(name: plain, base: own) }
    if let size = InstanceClass.named(plain) ?? InstanceClass.named("db." + plain) ?? size(plain, name: text) {
      return ProvisionedScaler(size)
    }
    let isPredictive = plain.hasPrefix("predictive")
    guard isPredictive || plain.hasPrefix("serverless") else {
      throw ScalerError(
        description:
          "'\(text)' is not an instance class; use one of \(InstanceClass.all.map(\.name).joined(separator: ", ")), "
          + "a range such as 'serverless 0.5-16' or 'predictive 0.5-16', or a size of at least 64 MiB, such as "
          + "'3 GiB, 2 processors'")
    }
    let invalid = ScalerError(
      description: "'\(text)' is not a valid capacity range; use a form such as 'serverless 0.5-16', "
        + "'serverless 0-16 pause 5m', 'predictive 0.5-16 lead 10m' or 'serverless 0.5-4; mon-fri 8-18 4-16'")
    // `serverless` and `predictive` both have ten letters.
    let body = plain.dropFirst(10).drop { $0 == ":" }.replacing(/([0-9]) ?acus?\b/.wordBoundaryKind(.simple)) { $0.1 }
    guard let (words, schedule) = try parts(body, of: Double.self),
      let range = words.first.flatMap({ self.range($0, of: Double.self) }),
      let settings = settings(words.dropFirst(), among: isPredictive ? ["pause", "lead"] : ["pause"])
    else { throw invalid }
    let (pause, lead) = (settings["pause"]?.first, settings["lead"]?.first ?? LoadHistory.defaultLead)
    if isPredictive {
      return try checked(PredictiveScaler(range, lead: lead, pauseAfter: pause, schedule: schedule), text)
    }
    return try checked(ServerlessScaler(range, pauseAfter: pause, schedule: schedule), text)
  }

  /// Parses the text of any built-in reader scaler.
  ///
  /// - Throws: A `ScalerError` if the text is malformed or a setting is out of range.
  public static func readerScaler(named text: String) throws(ScalerError) -> any ReaderScaler {
    if let own = NamedScalers.readers.withLock({ $0[text] }) { return NamedReaderScaler(name: text, base: own) }
    let invalid = ScalerError(
      description: "'\(text)' is not a valid reader scaler; use a form such as '1-8 cpu 0.6', "
        + "'1-8 connections 100 cooldown 60/300', '1-8 cpu 0.6; mon-fri 8-18 3-8', 'predictive 1-8 cpu 0.6 lead 600' "
        + "or 'step 1-8 cpu above 0.7 add 2 below 0.3 remove 1'")
    guard let (all, schedule) = try parts(text.lowercased()[...], of: Int.self) else { throw invalid }
    let kind = all[0] == "predictive" || all[0] == "step" ? all[0] : nil
    var words = all.dropFirst(kind == nil ? 0 : 1)
    guard let range = words.popFirst().flatMap({ range($0, of: Int.self) }), let metric = words.popFirst(),
      metric == "cpu" || metric == "connections"
    else { throw invalid }
    let steps = kind == "step" ? takeSteps(from: &words) : []
    let value = kind == "step" ? "" : words.popFirst() ?? ""
    guard let settings = settings(words, among: kind == "predictive" ? ["cooldown", "lead"] : ["cooldown"]) else {
      throw invalid
    }
    let cooldowns = settings["cooldown"] ?? [TargetTrackingScaler.defaultCooldown]
    let (out, back) = (cooldowns[0], cooldowns[cooldowns.count - 1])
    if kind == "step" {
      let scaler = StepReaderScaler(
        range, metric: metric == "cpu" ? .cpu : .connections, steps: steps, scaleOutCooldown: out,
        scaleInCooldown: back, schedule: schedule)
      return try checked(scaler, text)
    }
    let target: TargetTrackingScaler.Target? =
      metric == "cpu" ? number(value).map { .cpu($0) } : Int(value).map { .connections($0) }
    guard let target else { throw invalid }
    guard kind == nil else {
      let scaler = PredictiveReaderScaler(
        range, target: target, lead: settings["lead"]?.first ?? LoadHistory.defaultLead, scaleOutCooldown: out,
        scaleInCooldown: back, schedule: schedule)
      return try checked(scaler, text)
    }
    return try checked(
      TargetTrackingScaler(range, target: target, scaleOutCooldown: out, scaleInCooldown: back, schedule: schedule),
      text)
  }

  /// Parses the text of a target tracking scaler; `readerScaler(named:)` accepts the other reader scalers as well.
  ///
  /// - Throws: A `ScalerError` if the text is malformed, is out of range, or describes another kind of scaler.
  public static func readers(named text: String) throws(ScalerError) -> TargetTrackingScaler {
    guard let scaler = try readerScaler(named: text) as? TargetTrackingScaler else {
      throw ScalerError(description: "'\(text)' is not a target tracking scaler; parse it with readerScaler(named:)")
    }
    return scaler
  }

  /// Returns the text of a built-in capacity scaler, with times in whole seconds.
  ///
  /// For a custom scaler that was looked up by its registered name, the result is that name. For any other custom
  /// scaler, it is nil.
  public static func name(of scaler: any CapacityScaler) -> String? {
    if let named = scaler as? NamedScaler { return named.name }
    if let provisioned = scaler as? ProvisionedScaler { return provisioned.instanceClass.name }
    let predictive = scaler as? PredictiveScaler
    guard let scaler = predictive?.reactive ?? scaler as? ServerlessScaler else { return nil }
    func text(_ range: ClosedRange<Double>) -> String { "\(plain(range.lowerBound))-\(plain(range.upperBound))" }
    let pause = scaler.pauseAfter.map { " pause \($0.components.seconds)" } ?? ""
    let windows = scaler.schedule.entries.map { "; \($0.window) \(text($0.bounds))" }.joined()
    return "\(predictive == nil ? "serverless" : "predictive") \(text(scaler.range))\(pause)"
      + leadText(predictive?.lead) + windows
  }
  /// Returns the text of a built-in reader scaler, with times in whole seconds.
  ///
  /// For a custom scaler that was looked up by its registered name, the result is that name. For any other custom
  /// scaler, it is nil.
  public static func name(of scaler: any ReaderScaler) -> String? {
    if let named = scaler as? NamedReaderScaler { return named.name }
    func text(_ range: ClosedRange<Int>) -> String { "\(range.lowerBound)-\(range.upperBound)" }
    func ending(_ out: Duration, _ back: Duration, lead: Duration? = nil, _ schedule: Schedule<Int>) -> String {
      let isDefault = [out, back].allSatisfy { $0 == TargetTrackingScaler.defaultCooldown }
      let cooldown = isDefault ? "" : " cooldown \(out.components.seconds)/\(back.components.seconds)"
      return cooldown + leadText(lead) + schedule.entries.map { "; \($0.window) \(text($0.bounds))" }.joined()
    }
    if let scaler = scaler as? StepReaderScaler {
      let steps = scaler.steps.map { step in
        step.isAdding
          ? " above \(plain(step.threshold)) add \(step.count)" : " below \(plain(step.threshold)) remove \(step.count)"
      }
      return "step \(text(scaler.range)) \(scaler.metric.name)\(steps.joined())"
        + ending(scaler.scaleOutCooldown, scaler.scaleInCooldown, scaler.schedule)
    }
    let predictive = scaler as? PredictiveReaderScaler
    guard let scaler = predictive?.reactive ?? scaler as? TargetTrackingScaler else { return nil }
    let target =
      switch scaler.target {
      case .cpu(let share): "cpu \(plain(share))"
      case .connections(let count): "connections \(count)"
      }
    return "\(predictive == nil ? "" : "predictive ")\(text(scaler.range)) \(target)"
      + ending(scaler.scaleOutCooldown, scaler.scaleInCooldown, lead: predictive?.lead, scaler.schedule)
  }

  // MARK: Parts of the texts

  private typealias Number = LosslessStringConvertible & Comparable & Hashable & Sendable

  private static func checked<Scaler: CapacityScaler>(_ scaler: Scaler, _ text: String) throws(ScalerError) -> Scaler {
    try refuse(scaler.problem, text)
    return scaler
  }
  private static func checked<Scaler: ReaderScaler>(_ scaler: Scaler, _ text: String) throws(ScalerError) -> Scaler {
    try refuse(scaler.problem, text)
    return scaler
  }
  private static func refuse(_ problem: (reason: String, remedy: String)?, _ text: String) throws(ScalerError) {
    if let problem { throw ScalerError(description: "'\(text)' \(problem.reason); \(problem.remedy)") }
  }
  private static func leadText(_ lead: Duration?) -> String {
    guard let lead, lead != LoadHistory.defaultLead else { return "" }
    return " lead \(lead.components.seconds)"
  }
  /// Parses pairs such as `lead 10 min` and `cooldown 60/300`, each of which may occur once.
  private static func settings(_ words: ArraySlice<Substring>, among keys: [Substring]) -> [Substring: [Duration]]? {
    var (words, found) = (words, [Substring: [Duration]]())
    while let key = words.popFirst() {
      let value = words.prefix { !keys.contains($0) }
      words = words.dropFirst(value.count)
      let values = value.joined(separator: " ").split(separator: "/").map(seconds)
      guard keys.contains(key), found[key] == nil, (1...(key == "cooldown" ? 2 : 1)).contains(values.count),
        !values.contains(nil)
      else { return nil }
      found[key] = values.compactMap(\.self)
    }
    return found
  }
  /// Removes the leading steps, such as `above 0.7 add 2`, from the words.
  private static func takeSteps(from words: inout ArraySlice<Substring>) -> [StepReaderScaler.Step] {
    var steps: [StepReaderScaler.Step] = []
    while true {
      let next = Array(words.prefix(4))
      guard next.count == 4, let threshold = number(next[1]), let count = Int(next[3]) else { return steps }
      switch (next[0], next[2]) {
      case ("above", "add"): steps.append(.above(threshold, add: count))
      case ("below", "remove"): steps.append(.below(threshold, remove: count))
      default: return steps
      }
      words = words.dropFirst(4)
    }
  }
  /// Parses a number such as `0.6` or `60%`.
  private static func number(_ text: Substring) -> Double? {
    text.last == "%" ? Double(text.dropLast()).map { $0 / 100 } : Double(text)
  }
  /// Parses a custom size such as `4 gb` or `3 gib, 0.375 processors`.
  private static func size(_ text: String, name: String) -> InstanceClass? {
    var words = text.split { $0 == " " || $0 == "," }
    var count: Double?
    if words.count > 2, ["processor", "cpu", "vcpu", "core"].contains(where: { words[words.count - 1].hasPrefix($0) }) {
      count = Double(words[words.count - 2]) ?? 0
      words.removeLast(2)
    }
    guard let bytes = SizeParser.bytes(words.joined(separator: " ")), (64 << 20...1 << 50).contains(bytes),
      case let processors = count ?? Double(bytes) / Double(8 << 30), processors > 0, processors < 1e6
    else { return nil }
    return InstanceClass(name, processors: Int(processors.rounded(.up)), memory: ByteCount(bytes))
  }
  /// Returns the words before the first semicolon, and the schedule whose time windows follow it.
  private static func parts<Bound: Number>(_ text: Substring, of: Bound.Type) throws(ScalerError) -> (
    [Substring], Schedule<Bound>
  )? {
    let joined = text.replacing(/\s+(?:-|–|to)\s+/, with: "-").replacing(/,\s+/, with: ",")
    let parts = joined.split(separator: ";").map { $0.split(whereSeparator: \.isWhitespace) }.filter { !$0.isEmpty }
    var schedule: Schedule<Bound> = [:]
    for words in parts.dropFirst() {
      guard let bounds = range(words[words.count - 1], of: Bound.self), let window = try window(words.dropLast()) else {
        return nil
      }
      schedule.add(window, bounds)
    }
    return parts.first.map { ($0, schedule) }
  }
  /// Parses `1-8`, `1...8` or a single number.
  private static func range<Bound: Number>(_ text: Substring, of: Bound.Type) -> ClosedRange<Bound>? {
    let ends = text.replacing("...", with: "-").split(omittingEmptySubsequences: false) { $0 == "-" || $0 == "–" }
    guard ends.count <= 2, let least = Bound(String(ends[0])), let most = Bound(String(ends[ends.count - 1])),
      least <= most
    else { return nil }
    return least...most
  }
  /// Parses a duration of whole seconds, because `name(of:)` could not preserve a fraction.
  private static func seconds(_ text: Substring) -> Duration? {
    DurationParser.duration(text, defaultUnit: .seconds(1)).flatMap { $0.components.attoseconds == 0 ? $0 : nil }
  }
  /// Parses a window such as `mon-fri 8-18`, `sat,sun 9:30-20 +01:00` or `daily 22-2 europe/berlin`.
  private static func window(_ words: ArraySlice<Substring>) throws(ScalerError) -> TimeWindow? {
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
    if words[2].first?.isLetter == true {
      return try TimeWindow(days, from: from, to: to).in(timeZone: String(words[2]))
    }
    guard let sign = ["+": 1, "-": -1][words[2].prefix(1)], let offset = minutes(words[2].dropFirst()), offset < 1440
    else { return nil }
    return TimeWindow(days, from: from, to: to, utcOffsetMinutes: sign * offset)
  }
  /// Parses a time of day such as `8` or `08:30`, up to 24:00, as minutes.
  private static func minutes(_ text: Substring) -> Int? {
    let parts = text.split(separator: ":", omittingEmptySubsequences: false).map { UInt8($0) }
    guard parts.count <= 2, let hour = parts[0], let minute = parts.count == 2 ? parts[1] : 0, minute < 60 else {
      return nil
    }
    let minutes = Int(hour) * 60 + Int(minute)
    return minutes <= 1440 ? minutes : nil
  }
}
