import Borealis
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisClusterDirectory

/// The tables of the manual that follow from declarations; with `BOREALIS_UPDATE_PAGES=1`, the tests rewrite them.
@Suite struct GeneratedPages {
  static func settings(_ all: [ClusterSetting]) -> String {
    let rows = all.map { setting in
      let scopes: [ClusterSetting.Scope: String] = [.database: "All hosts and Regions", .region: "All hosts"]
      let copies: [ClusterSetting.Copy: String] = [.replacement: "`--replace`", .restore: "Restores", .clone: "All"]
      let change =
        if case .command(let command) = setting.effect { "`\(command)`" } else { "A" + setting.effect.text.dropFirst() }
      let values =
        switch setting.values {
        case .any: ""
        case .range(let range): " It can be from \(range.lowerBound) to \(range.upperBound)."
        case .words(let words): " It can be " + list(words().filter { !$0.hasPrefix("test-") }, "or")
        case .members(let names): " The members are " + list(names, "and")
        }
      return [
        "`\(setting.name)`", setting.unset, setting.effect == .bookkeeping ? "" : change, scopes[setting.scope] ?? "",
        copies[setting.copy] ?? "", setting.help + values,
      ]
    }
    return table(["Setting", "Default", "A change applies", "Shared by", "Kept by", "Meaning"], rows)
  }
  static func events() -> String {
    let rows = EventType.allCases.map { type in
      let levels = type.definition.levels.map(\.rawValue).joined(separator: " or ")
      let fields = type.definition.fields.map { "`\($0.rawValue)`" }.joined(separator: ", ")
      return [
        "`\(type.rawValue)`", levels.prefix(1).uppercased() + levels.dropFirst(), fields.isEmpty ? "None" : fields,
        type.definition.meaning,
      ]
    }
    return table(["Name", "Level", "Fields", "Meaning"], rows)
  }
  private static func list(_ words: [String], _ last: String) -> String {
    words.dropLast().map { "`\($0)`" }.joined(separator: ", ") + " \(last) `\(words.last ?? "")`."
  }
  private static func table(_ titles: [String], _ rows: [[String]]) -> String {
    ([titles, titles.map { _ in "---" }] + rows).map { "| \($0.joined(separator: " | ")) |\n" }.joined()
  }

  private static func combinations() -> String {
    let layouts = ["One machine", "Remote storage", "Ceph", "Multi-host", "Global", "Service"]
    let rows = Feature.allCases.map { feature in
      func works(
        _ engines: [EngineKind] = EngineKind.all, _ layouts: [Feature.Layout] = Feature.Layout.allCases,
        _ front: Feature.FrontEnd = .commandLine
      ) -> Bool {
        engines.contains { engine in
          layouts.contains { (try? feature.check(engine: engine.name, $0, from: front)) != nil }
        }
      }
      func cell(_ parts: [(name: String, works: Bool)]) -> String {
        let (having, lacking) = (parts.filter(\.works).map(\.name), parts.filter { !$0.works }.map(\.name))
        if lacking.isEmpty { return "All" }
        return having.count <= lacking.count
          ? having.joined(separator: ", ") : "All but " + lacking.joined(separator: ", ")
      }
      let name = String(feature.rawValue.trimmingPrefix(#/an? /#))
      let fronts = zip(["Swift", "Command line", "API"], Feature.FrontEnd.allCases)
      return [
        name.prefix(1).uppercased() + name.dropFirst(), cell(EngineKind.all.map { ($0.title, works([$0])) }),
        cell(zip(layouts, Feature.Layout.allCases).map { ($0, works(EngineKind.all, [$1])) }),
        cell(fronts.map { ($0, works(EngineKind.all, Feature.Layout.allCases, $1)) }),
      ]
    }
    let exceptions = rows.filter { row in row.dropFirst().contains { $0 != "All" } }
    return table(["Feature", "Engines", "Deployments", "Front ends"], exceptions)
  }

  /// Checks the first generated part of a page.
  private func expect(_ page: String, has table: String) throws {
    let url = repositoryURL("Documentation/" + page)
    let parts = try String(contentsOf: url, encoding: .utf8).components(separatedBy: "<!-- generated -->\n")
    try #require(parts.count >= 3)
    guard environment("BOREALIS_UPDATE_PAGES", default: 0) == 1 else {
      return #expect(parts[1] == "\n" + table + "\n", "run this test with BOREALIS_UPDATE_PAGES=1 to update \(page)")
    }
    let text = ([parts[0], "\n" + table + "\n"] + parts.dropFirst(2)).joined(separator: "<!-- generated -->\n")
    try text.write(to: url, atomically: true, encoding: .utf8)
  }
  @Test func theReferenceHasEverySetting() throws {
    try expect("Reference/ClusterFile.md", has: Self.settings(ClusterSetting.builtIn))
  }
  /// The previous release refuses a `cluster.json` with an unknown key, so a rollback must never find one.
  @Test func newSettingsWaitForTheNextFormatLevel() {
    #expect(ClusterSetting.builtIn.count { $0.formatLevel <= FormatLevel.previous } == 50)
  }
  @Test func theReferenceHasEveryEvent() throws {
    try expect("Reference/StatusEventsMetrics.md", has: Self.events())
  }
  @Test func theManualHasEveryCombination() throws {
    try expect("Concepts/ChoosingADeployment.md", has: Self.combinations())
  }
}
