import Foundation

// The report's chart has one panel per metric, with a horizontal time axis and a vertical line for each fault.
extension SoakResult {
  private static let (left, width, height, gap) = (70.0, 860.0, 110.0, 34.0)

  /// The chart as SVG.
  var picture: String {
    let end = max(samples.last?.at ?? 1, 1)
    func x(_ at: Double) -> Double { Self.left + at / end * Self.width }
    var body = ""
    let panels: [(String, String, (Sample) -> Double)] = [
      ("transfers per second", "#1f6f8b", { $0.rate }),
      ("memory of the Borealis process, MiB", "#8b5a1f", { $0.memory }),
      ("memory of the PostgreSQL servers, " + (knowsServers ? "MiB" : "not available"), "#6b4f9e", { $0.servers }),
      ("disk usage of all storage nodes, MiB", "#3f7d20", { $0.disk }),
    ]
    for (i, panel) in panels.enumerated() {
      let top = Self.gap + Double(i) * (Self.height + Self.gap)
      let most = Self.round(samples.map(panel.2).max() ?? 1)
      for fault in faults {
        let color = fault.pause > 100 ? "#e0a0a0" : "#dddddd"
        body += note(
          "<line x1='%.1f' y1='%.1f' x2='%.1f' y2='%.1f' stroke='%@'/>\n", x(fault.at), top, x(fault.at),
          top + Self.height, color)
      }
      let points = samples.map { sample in
        note("%.1f,%.1f", x(sample.at), top + Self.height * (1 - panel.2(sample) / most))
      }
      body += note(
        "<rect x='%.0f' y='%.1f' width='%.0f' height='%.0f' fill='none' stroke='#999'/>\n", Self.left, top, Self.width,
        Self.height)
      body +=
        "<polyline fill='none' stroke='\(panel.1)' stroke-width='1.5' points='\(points.joined(separator: " "))'/>\n"
      body += note("<text x='%.0f' y='%.1f'>%@</text>\n", Self.left, top - 6, panel.0)
      body += note("<text x='%.0f' y='%.1f' text-anchor='end'>%.0f</text>\n", Self.left - 6, top + 10, most)
      body += note("<text x='%.0f' y='%.1f' text-anchor='end'>0</text>\n", Self.left - 6, top + Self.height)
    }
    let bottom = Self.gap + Double(panels.count) * (Self.height + Self.gap)
    for part in 0...4 {
      let at = end * Double(part) / 4
      body += note("<text x='%.1f' y='%.1f' text-anchor='middle'>%.0f min</text>\n", x(at), bottom - 16, at / 60)
    }
    return """
      <svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 960 \(Int(bottom))' font-family='sans-serif' font-size='12'>
      <rect width='960' height='\(Int(bottom))' fill='white'/>
      \(body)</svg>

      """
  }
  /// The lowest round number at or above a value: 1, 2 or 5 times a power of ten.
  private static func round(_ value: Double) -> Double {
    let power = pow(10, floor(log10(max(value, 1))))
    for step in [1.0, 2, 5] where value <= step * power { return step * power }
    return 10 * power
  }
}
