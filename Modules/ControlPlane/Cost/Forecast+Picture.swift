import BorealisCapacityScaler

extension Forecast {
  /// Returns a text plot of the cluster's capacity and load, in which each column shows the peaks of one time interval.
  ///
  /// - Parameters:
  ///   - width: The number of columns, from 20 to 400.
  ///   - height: The number of lines, from 2 to 100.
  public func picture(width: Int = 72, height: Int = 10) -> String {
    guard let first = points.first, let last = points.last, last.time >= first.time else { return "" }
    let (width, height) = (min(400, max(20, width)), min(100, max(2, height)))
    let span = max(1, last.time - first.time + last.seconds)
    var columns = [(acu: Double, demand: Double)](repeating: (0, 0), count: width)
    func column(_ time: UInt64) -> Double { Double(time - min(time, first.time)) / Double(span) * Double(width) }
    for point in points {
      let from = min(width - 1, Int(column(point.time)))
      for x in from..<min(width, max(from + 1, Int(column(point.time + point.seconds).rounded(.up)))) {
        columns[x] = (max(columns[x].acu, point.acu), max(columns[x].demand, point.demand))
      }
    }
    let top = max(0.5, columns.map { max($0.acu, $0.demand) }.max() ?? 0).rounded(.up)
    func label(_ text: String) -> String { String(repeating: " ", count: max(0, 6 - text.count)) + text }
    var lines = (0..<height).reversed().map { line in
      // The lowest line shows any capacity above zero, so that only a pause leaves a column empty.
      let level = (Double(line) + 0.5) / Double(height) * top
      let cells = columns.map { acu, demand in
        let hasSize = acu > (line == 0 ? 0 : level)
        return demand > level ? (hasSize || acu >= demand ? "█" : "▒") : hasSize ? "░" : " "
      }
      let text = String(cells.joined().reversed().drop { $0 == " " }.reversed())
      return label(line == height - 1 ? plain(top) : "") + " │" + text
    }
    lines.append(label("0") + " └" + String(repeating: "─", count: width))
    let (begin, end) = (Self.clock(first.time), Self.clock(last.time + last.seconds))
    lines.append(
      label("ACU") + "  " + begin + String(repeating: " ", count: max(1, width - begin.count - end.count)) + end)
    lines.append(label("") + "  █ load   ░ unused capacity   ▒ load above capacity   times in UTC")
    return lines.joined(separator: "\n")
  }

  /// The results of the forecast in one line.
  public var summary: String {
    let (sizes, readers) = (points.map(\.acu), points.map(\.readers))
    let (fewest, most) = (readers.min() ?? 0, readers.max() ?? 0)
    return
      "\(duration(usage.seconds)): \(plain(sizes.min() ?? 0)) to \(plain(sizes.max() ?? 0)) ACU, \(changes) resizes"
      + (fewest < most ? ", \(fewest) to \(most) readers" : "")
      + (usage.pausedSeconds > 0 ? ", paused for \(duration(usage.pausedSeconds))" : "")
      + (shortSeconds > 0 ? ", undersized for \(duration(Double(shortSeconds)))" : ", never undersized")
  }

  private static func clock(_ time: UInt64) -> String {
    let day = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"][Int(time / 86_400 % 7)]
    return "\(day) \("0\(time / 3600 % 24)".suffix(2)):\("0\(time / 60 % 60)".suffix(2))"
  }
}

/// Formats a number of seconds in a suitable unit.
package func duration(_ seconds: Double) -> String {
  let units: [(seconds: Double, name: String)] = [(86_400, "days"), (3600, "hours"), (60, "minutes")]
  guard let unit = units.first(where: { seconds >= 2 * $0.seconds }) else { return "\(fixed(seconds, 0)) s" }
  return "\(fixed(seconds / unit.seconds, 1)) \(unit.name)"
}
