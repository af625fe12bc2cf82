import Testing

/// Planted violations have to be seen, and what only looks like one must not be.
@Suite struct TidyRuleTests {
  private let manifest = Manifest(
    text: """
      let package = Package(targets: [
        .target(name: "BorealisCore", dependencies: ["CBorealisSystem"], path: "Modules/Base/Core"),
        .target(
          name: "BorealisWire",
          dependencies: ["BorealisCore", .product(name: "Other", package: "other-package")],
          path: "Modules/Base/Wire"),
        .target(name: "BorealisParsing", dependencies: ["BorealisCore"], path: "Modules/Base/Parsing"),
        .target(name: "FilePlugin", dependencies: ["BorealisCore"], path: "Plugins/File"),
        .target(name: "Borealis", dependencies: ["FilePlugin"], path: "Modules/Library/Borealis"),
        .testTarget(name: "CoreTests", dependencies: ["BorealisCore"], path: "Tests/CoreTests", resources: [.copy("X")]),
      ])
      """)
  private func determinism(_ code: String, at path: String = "Modules/Base/Core/X.swift") -> [String] {
    TidyRules.determinism(SourceText(path: path, text: code)).map(\.message)
  }
  private func layering(_ code: String, at path: String) -> [String] {
    TidyRules.layering(SourceText(path: path, text: code), manifest).map(\.message)
  }

  @Test func comparisonsOfRolesAndStatesWithLiteralsAreSeen() {
    let code: String = """
      if instance.role == "writer" {}
      let late = all.filter { $0.state != "available" }
      let serves = ["available", "paused"].contains($0.state)
      let isLocked = error.state == "55P03"
      // role == "writer"
      let fine = instance.state == .paused && name == "writer"
      """
    #expect(TidyRules.stateLiterals(SourceText(path: "Modules/X.swift", text: code)).map(\.line) == [1, 2, 3])
    #expect(TidyRules.stateLiterals(SourceText(path: "Examples/X.swift", text: code)).isEmpty)
  }
  @Test func longFilesAreSeen() {
    func lines(_ count: Int, _ path: String) -> [Violation] {
      TidyRules.length(SourceText(path: path, text: String(repeating: "x\n", count: count)))
    }
    #expect(lines(600, "Modules/Base/Core/X.swift").isEmpty)
    #expect(lines(601, "Modules/Base/Core/X.swift").map(\.line) == [601])
    #expect(lines(601, "Plugins/X.swift").first?.message.contains("split it by aspect") == true)
    #expect(lines(800, "Tests/X.swift").isEmpty)
    #expect(lines(801, "Tests/X.swift").count == 1)
  }

  @Test func wideCommentsAreSeen() {
    func found(_ line: String) -> Int {
      TidyRules.commentWidth(SourceText(path: "X.swift", text: "a\n\(line)\n")).count
    }
    #expect(found("  // " + String(repeating: "é", count: 115)) == 0)
    #expect(found("  // " + String(repeating: "é", count: 116)) == 1)
    #expect(found("let x = \"" + String(repeating: "/", count: 200) + "\"") == 0)
  }

  @Test(arguments: [
    "let d = Date()", "let t = ContinuousClock.now", "let t: Instant = .now", "let t = clock.now",
    "let t = DispatchTime.now()", "let n = Int.random(in: 0..<3)", "let x = list.shuffled()", "list.shuffle()",
    "let x = list.randomElement()", "let u = UUID()", "Task { await f() }", "Task.detached { }", "let h = x.hashValue",
    "let y = try! f()", "var g = SystemRandomNumberGenerator()",
  ]) func nondeterminismIsSeen(code: String) {
    #expect(determinism(code).count == 1, "\(code)")
    for folder in TidyRules.machineFolders { #expect(determinism("\n" + code, at: folder + "X.swift").count == 1) }
    // A shell may.
    #expect(determinism(code, at: "Modules/Storage/VolumeHost/X.swift").isEmpty)
    #expect(determinism(code, at: "Tests/CoreTests/X.swift").isEmpty)
  }

  @Test(arguments: [
    "// Date() and try! in a comment", "/* Task { /* nested */ hashValue */", "/// `.now`", "let s = \"Date() try!\"",
    "let s = #\"a \"quoted\" UUID()\"#", "let s = \"\"\"\n  Task { }\n  \"\"\"", "let t = world.now",
    "step(now: e.now)",
    "let updated = lastUpdate()", "let t = events[0].now", "f().now", "let nowhere = x.nowhere", "subTask {",
    "let myhashValues = 1", "case .nowhere:", "let x = \"\\\" UUID() \\\"\"",
  ]) func whatOnlyLooksLikeItIsNot(code: String) {
    #expect(determinism(code) == [], "\(code)")
  }

  @Test func codeAfterAStringOrACommentIsStillSeen() {
    #expect(determinism("let a = \"x\"; let d = Date()").count == 1)
    #expect(determinism("/* x */ let d = Date() // y").count == 1)
    #expect(determinism("let a = \"\"\"\n  \"x\"\n  \"\"\"\nlet d = Date()").count == 1)
    #expect(TidyRules.determinism(SourceText(path: "Modules/Base/Core/X.swift", text: "\n\nDate()")).map(\.line) == [3])
  }

  @Test func messagesNameTheReplacement() {
    #expect(determinism("Date()") == ["`Date()` in a machine: take `now: Instant` as an argument"])
    for (call, replacement) in TidyRules.banned { #expect(!replacement.isEmpty, "\(call)") }
  }

  @Test func importsAgainstTheArrowsAreSeen() {
    #expect(layering("import BorealisCore\npublic import Synchronization", at: "Modules/Base/Wire/X.swift") == [])
    #expect(layering("import Other", at: "Modules/Base/Wire/X.swift") == [])
    #expect(layering("private import CBorealisSystem", at: "Modules/Base/Core/X.swift") == [])
    #expect(
      layering("// import Foundation\nlet s = \"\"\"\nimport Foundation\n\"\"\"", at: "Modules/Base/Core/X.swift") == []
    )
    for code in ["import Foundation", "@preconcurrency import Foundation", "package import struct Foundation.Date"] {
      #expect(
        layering(code, at: "Modules/Base/Core/X.swift").first?.contains("must not import Foundation") == true, "\(code)"
      )
    }
    #expect(layering("import FoundationEssentials", at: "Modules/Base/Wire/X.swift").count == 1)
    #expect(layering("import FoundationEssentials\nimport Foundation", at: "Modules/Base/Parsing/X.swift") == [])
    #expect(layering("import Dispatch", at: "Modules/Base/Parsing/X.swift").first?.contains("a core module") == true)
    #expect(
      layering("import BorealisWire", at: "Modules/Base/Core/X.swift").first?.contains("does not depend on") == true)
    #expect(layering("import Glibc", at: "Plugins/File/X.swift") == ["import BorealisSystem: it has the C library"])
    #expect(layering("import BorealisSystem", at: "Modules/Base/Wire/X.swift").first?.contains("a machine") == true)
    #expect(layering("@_exported public import FilePlugin", at: "Modules/Library/Borealis/X.swift") == [])
    #expect(layering("import Foundation", at: "Plugins/File/X.swift") == [])
    #expect(layering("import Foundation\nimport Testing\nimport BorealisCore", at: "Tests/CoreTests/X.swift") == [])
    #expect(layering("import BorealisWire", at: "Tests/CoreTests/X.swift").count == 1)
    #expect(
      layering("import BorealisCore", at: "Modules/Orphan/X.swift").first?.contains("belongs to no target") == true)
  }

  @Test func dependenciesAgainstTheArrowsAreSeen() {
    // "Other" is a package of somebody else's, and CBorealisSystem is not declared here.
    #expect(
      TidyRules.arrows(manifest).map(\.message) == [
        "BorealisCore must not depend on CBorealisSystem, which is outside the folders that it may use",
        "BorealisWire must not depend on Other, which is outside the folders that it may use",
      ])
  }

  @Test func dependenciesAgainstTheFoldersAreSeen() {
    let crossed = Manifest(
      text: """
        .target(name: "A", dependencies: ["B", "CA", "Suite"], path: "Plugins/Protocol/A"),
        .target(name: "CA", path: "Plugins/Protocol/A/C"),
        .target(name: "B", path: "Plugins/Protocol/B"),
        .target(name: "Suite", path: "Modules/Testing/Suite"),
        .target(name: "Tool", dependencies: ["A", "B"], path: "Modules/Server/Tool"),
        .target(name: "BorealisSystem", dependencies: ["Middle"], path: "Modules/Base/System"),
        .target(name: "BorealisVolumeHost", dependencies: ["Middle"], path: "Modules/Storage/VolumeHost"),
        .target(name: "Middle", dependencies: ["BorealisStorageNode"], path: "Modules/Storage/Middle"),
        .target(name: "BorealisStorageNode", path: "Modules/Storage/StorageNode"),
        """)
    #expect(
      TidyRules.arrows(crossed).map(\.message) == [
        "A must not depend on B, which is outside the folders that it may use",
        "A must not depend on Suite, which is for tests",
        "A must not depend on Suite, which is outside the folders that it may use",
        "BorealisSystem must not depend on Middle, which is outside the folders that it may use",
        "BorealisVolumeHost must not depend on BorealisStorageNode: messages and orders cross that line",
      ])
  }

  @Test func longFunctionsAreSeen() {
    func found(_ head: String, body: Int) -> [Int] {
      let text =
        "struct S {\n  func short() {}\n\(head)\n" + String(repeating: "    step()\n", count: body) + "  }\n}\n"
      return TidyRules.functionLength(SourceText(path: "Modules/X.swift", text: text)).map(\.line)
    }
    #expect(found("  func f() {", body: 68) == [])
    #expect(found("  func f() {", body: 69) == [3])
    #expect(found("  public init(\n    a: Int\n  ) {", body: 67) == [3])
  }

  @Test func declarationsWithoutAUserAreSeen() {
    let library = SourceText(
      path: "Modules/X.swift",
      text:
        "public func offered() {}\nfunc tested() {}\n/// forgotten\nfunc forgotten() {}\nlet shown = 1\nf(\"\\(shown)\")"
    )
    let test = SourceText(path: "Tests/X.swift", text: "func check() { tested() }")
    #expect(TidyRules.unused([library, test]).map(\.message) == ["nobody uses `forgotten`: remove it"])
  }

  @Test func heavyPluginsInTheQuickStartAreSeen() {
    #expect(TidyRules.quickStart(manifest) == [])
    let heavy = Manifest(
      text: """
        .target(name: "BorealisGRDB", dependencies: [.product(name: "GRDB", package: "x")], path: "Plugins/GRDB"),
        .target(name: "Middle", dependencies: ["BorealisGRDB"], path: "Plugins/Middle"),
        .executableTarget(name: "ClusterDemo", dependencies: ["Middle"], path: "Examples/ClusterDemo"),
        """)
    #expect(
      TidyRules.quickStart(heavy).map(\.message) == [
        "ClusterDemo must not depend on BorealisGRDB: the quick start builds it",
        "ClusterDemo must not depend on GRDB: the quick start builds it",
      ])
  }

  @Test func nonstandardTermsAreSeen() {
    let source = """
      // Nobody holds the lock.
      let key = "trouble"
      let fine = "the node reports \\(describe(trouble)) in `trouble`; we recommend a restart"
      let dialect = "endpoint \\(name) leads to nobody"
      """
    #expect(Terminology.violations(inMessagesOf: SourceText(path: "X.swift", text: source)).map(\.line) == [4])
    #expect(Terminology.violations(inCommentsOf: SourceText(path: "X.swift", text: source)).map(\.line) == [1])
    #expect(Terminology.violations(inPage: "The key `trouble`.\nIt is under way.", path: "X.md").map(\.line) == [2])
  }

  @Test func namesAreCheckedWordByWord() {
    let source = """
      private func openAnew() {}
      public var trouble: String?
      if let trouble {}
      let headroom = 1
      var isUnderWay = false
      struct DeskReply {}
      """
    #expect(Terminology.violations(inNamesOf: SourceText(path: "X.swift", text: source)).map(\.line) == [1, 5, 6])
  }

  @Test func manifestsAreRead() {
    #expect(
      manifest.targets.map(\.name).sorted() == [
        "Borealis", "BorealisCore", "BorealisParsing", "BorealisWire", "CoreTests", "FilePlugin",
      ])
    #expect(manifest.target(owning: "Modules/Base/Wire/Sub/X.swift")?.dependencies == ["BorealisCore", "Other"])
    #expect(manifest.target(owning: "Modules/Wireless/X.swift") == nil)
  }
}
