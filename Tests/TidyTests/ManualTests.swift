import Foundation
import Testing

/// The manual describes the current product in standard terms, and its links resolve.
@Suite struct ManualTests {
  private static let root = RepositoryTests.root
  /// Programs generate these pages, and only they may name dates and seeds.
  private static let reports = ["Modules/Testing/PlantedBugs.md"]

  /// Every Markdown page, by its path from the root.
  ///
  /// The DocC catalog has its own check of links.
  private static func pages() throws -> [(path: String, text: String)] {
    var paths = try FileManager.default.contentsOfDirectory(atPath: root.path)
    // The folders of Tests are not searched, because they can contain builds with the pages of other packages.
    paths += try FileManager.default.contentsOfDirectory(atPath: root.path + "/Tests").map { "Tests/" + $0 }
    for folder in ["Documentation", "Modules", "Plugins", "Examples"] {
      paths += try FileManager.default.subpathsOfDirectory(atPath: root.path + "/" + folder).map { folder + "/" + $0 }
    }
    return try paths.filter { $0.hasSuffix(".md") && !$0.contains(".docc/") }.sorted().map { path in
      (path, try String(contentsOf: root.appending(path: path), encoding: .utf8))
    }
  }
  /// The name of a heading in a link, as code hosts derive it.
  private static func anchor(_ heading: Substring) -> String {
    let text = heading.drop { $0 == "#" }.drop { $0 == " " }.lowercased()
    return String(text.compactMap { $0 == " " ? "-" : $0.isLetter || $0.isNumber || "-_".contains($0) ? $0 : nil })
  }
  private static func anchors(_ text: String) -> Set<String> {
    Set(text.split(separator: "\n").filter { $0.hasPrefix("#") }.map(anchor))
  }

  @Test func linksResolve() throws {
    let pages = try Self.pages()
    #expect(pages.count > 30)
    let anchors = Dictionary(
      uniqueKeysWithValues: pages.map { (Self.root.appending(path: $0.path).path, Self.anchors($0.text)) })
    for (path, text) in pages {
      let page = Self.root.appending(path: path)
      for match in text.matches(of: /\]\(([^)\s]+)\)/) where !match.output.1.contains("://") {
        let parts = match.output.1.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        let target =
          parts[0].isEmpty ? page : page.deletingLastPathComponent().appending(path: String(parts[0])).standardized
        let hasAnchor = parts.count == 1 || anchors[target.path]?.contains(String(parts[1])) == true
        if !hasAnchor || !FileManager.default.fileExists(atPath: target.path) {
          Issue.record("\(path) links to \(match.output.1), which does not exist")
        }
      }
    }
  }
  @Test func theManualIsNoDiary() throws {
    for (path, text) in try Self.pages() where !Self.reports.contains(path) {
      for match in text.matches(of: /[Ii]ssue #?\d+|[Ss]eed \d{3,}/) {
        Issue.record("\(path) describes the project's history: '\(match.output)'")
      }
    }
  }
  @Test func theManualUsesStandardTerms() throws {
    for (path, text) in try Self.pages() {
      for violation in Terminology.violations(inPage: text, path: path) { Issue.record("\(violation)") }
    }
  }
  @Test func theReadmeBeginsWithTheCommands() throws {
    let text = try String(contentsOf: Self.root.appending(path: "README.md"), encoding: .utf8)
    let screen = text.split(separator: "\n", omittingEmptySubsequences: false).prefix(24).joined(separator: "\n")
    #expect(screen.contains("make demo") && screen.contains("make test"))
  }
}
