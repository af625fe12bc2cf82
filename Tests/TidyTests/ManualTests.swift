import Foundation
import Testing

/// The manual is short, about today's product, and its links lead somewhere.
@Suite struct ManualTests {
  private static let documentation = RepositoryTests.root.appending(path: "Documentation")
  /// Written by programs: the only pages with dates and seeds.
  private static let reports = ["PlantedBugs.md", "Soak.md"]

  private static func pages() throws -> [(name: String, text: String)] {
    let names = try FileManager.default.contentsOfDirectory(atPath: documentation.path).filter { $0.hasSuffix(".md") }
    return try names.sorted().map { name in
      (name, try String(contentsOf: documentation.appending(path: name), encoding: .utf8))
    }
  }
  /// What a heading is called in a link, as code hosts make it.
  private static func anchor(_ heading: Substring) -> String {
    let text = heading.drop { $0 == "#" }.drop { $0 == " " }.lowercased()
    return String(text.compactMap { $0 == " " ? "-" : $0.isLetter || $0.isNumber || "-_".contains($0) ? $0 : nil })
  }
  private static func anchors(_ text: String) -> Set<String> {
    Set(text.split(separator: "\n").filter { $0.hasPrefix("#") }.map(anchor))
  }

  @Test func linksLeadSomewhere() throws {
    let root = RepositoryTests.root
    let first = ("../README.md", try String(contentsOf: root.appending(path: "README.md"), encoding: .utf8))
    let pages = try Self.pages() + [first]
    #expect(pages.count > 15)
    for (name, text) in pages {
      let folder = Self.documentation.appending(path: name).standardizedFileURL.deletingLastPathComponent()
      for match in text.matches(of: /\]\(([^)\s]+)\)/) where !match.output.1.contains("://") {
        let parts = match.output.1.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        let target =
          parts[0].isEmpty
          ? Self.documentation.appending(path: name).standardizedFileURL : folder.appending(path: String(parts[0]))
        #expect(FileManager.default.fileExists(atPath: target.path), "\(name) links to \(match.output.1)")
        guard parts.count > 1, let there = try? String(contentsOf: target, encoding: .utf8) else { continue }
        #expect(Self.anchors(there).contains(String(parts[1])), "\(name) links to \(match.output.1)")
      }
    }
  }
  @Test func theManualIsNoDiary() throws {
    for (name, text) in try Self.pages() where !Self.reports.contains(name) {
      for match in text.matches(of: /[Ii]ssue #?\d+|[Ss]eed \d{3,}|[Bb]y reading/) {
        Issue.record("\(name) tells of the past: '\(match.output)'")
      }
    }
  }
  @Test func theReadmeBeginsWithTheCommands() throws {
    let text = try String(contentsOf: RepositoryTests.root.appending(path: "README.md"), encoding: .utf8)
    let screen = text.split(separator: "\n", omittingEmptySubsequences: false).prefix(24).joined(separator: "\n")
    #expect(screen.contains("make demo") && screen.contains("make test"))
  }
}
