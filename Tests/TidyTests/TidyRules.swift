/// A broken rule, at a line, with what to do instead.
struct Violation: CustomStringConvertible, Equatable {
  let path: String
  let line: Int
  let message: String
  var description: String { "\(path):\(line): \(message)" }
}

/// What the formatter and the compiler cannot check: each rule is a function from text to violations.
enum TidyRules {
  static let linesMax = 600
  static let testLinesMax = 800

  /// Files are short enough to be read.
  static func length(_ file: SourceText) -> [Violation] {
    let most = file.path.hasPrefix("Tests/") ? testLinesMax : linesMax
    guard file.lineCount > most else { return [] }
    let message = "\(file.lineCount) lines, at most \(most): split it by aspect into Type+Aspect.swift"
    return [Violation(path: file.path, line: most + 1, message: message)]
  }

  static let commentColumnsMax = 120

  /// Comments fit beside code: the formatter does not look at their width.
  static func commentWidth(_ file: SourceText) -> [Violation] {
    file.lines.enumerated().compactMap { index, line in
      guard line.count > commentColumnsMax, line.drop(while: { $0 == " " }).hasPrefix("//") else { return nil }
      return Violation(
        path: file.path, line: index + 1, message: "a comment of \(line.count) columns, at most \(commentColumnsMax)")
    }
  }

  /// A role or a state is compared through its enum, because a misspelled literal would compile.
  ///
  /// The examples and the tests use the public text, as users do.
  static func stateLiterals(_ file: SourceText) -> [Violation] {
    guard file.path.hasPrefix("Modules/") || file.path.hasPrefix("Plugins/") else { return [] }
    let comparison = /\b(?:state|role) [!=]= "[a-z]+"|"[a-z]+"\]\.contains\([\w$.]*\b(?:state|role)\)/
      .wordBoundaryKind(.simple)
    return Set(file.literals.map(\.line)).sorted().compactMap { number in
      let words: [Substring] = SourceText.words(file.code[number - 1][...])
      guard words.contains("state") || words.contains("role"), file.lines[number - 1].contains(comparison) else {
        return nil
      }
      let message: String = "a role or a state is compared with a literal: use `isWriter` or a case such as `.paused`"
      return Violation(path: file.path, line: number, message: message)
    }
  }

  static let functionLinesMax = 70
  /// A function with so many cases is a table, which is read one case at a time.
  private static let tableCases = 25

  /// A function fits on a screen.
  ///
  /// The sources are formatted, so its end is the next brace that stands below its start.
  static func functionLength(_ file: SourceText) -> [Violation] {
    guard !file.path.hasPrefix("Tests/") else { return [] }
    func indent(_ line: String) -> Int { line.utf8.prefix { $0 == 32 }.count }
    return file.code.indices.compactMap { start in
      let words = SourceText.words(file.code[start].prefix { $0 != "(" && $0 != "=" })
      guard words.contains("func") || words.last == "init" && !file.code[start].contains(".init") else { return nil }
      let depth = indent(file.code[start])
      let end = file.code[(start + 1)...].firstIndex { line in
        let first = line.utf8.dropFirst(indent(line)).first
        return indent(line) <= depth && first != nil && first != UInt8(ascii: ")") && first != UInt8(ascii: "{")
      }
      guard let end, file.code[end].dropFirst(depth).hasPrefix("}"), end - start >= functionLinesMax else { return nil }
      guard file.code[start...end].count(where: { $0.drop { $0 == " " }.hasPrefix("case ") }) < tableCases else {
        return nil
      }
      let message = "a function of \(end - start + 1) lines, at most \(functionLinesMax): give its steps names"
      return Violation(path: file.path, line: start + 1, message: message)
    }
  }

  /// Whatever is declared and not public has a user: its name stands somewhere else, and not only in a comment.
  static func unused(_ files: [SourceText]) -> [Violation] {
    var counts: [Substring: Int] = [:]
    for file in files {
      for line in file.lines where !line.drop(while: { $0 == " " }).hasPrefix("//") {
        for word in SourceText.words(line) { counts[word, default: 0] += 1 }
      }
    }
    let kinds: Set<Substring> = ["func", "var", "let", "struct", "class", "enum", "actor", "protocol", "typealias"]
    return files.filter { $0.path.hasPrefix("Modules/") || $0.path.hasPrefix("Plugins/") }.flatMap { file in
      file.code.enumerated().compactMap { index, line in
        let words = SourceText.words(line[...])
        guard !words.contains("public"), !words.contains("main"), let kind = words.firstIndex(where: kinds.contains),
          kind + 1 < words.count, counts[words[kind + 1]] == 1, !witnesses.contains(words[kind + 1])
        else { return nil }
        return Violation(path: file.path, line: index + 1, message: "nobody uses `\(words[kind + 1])`: remove it")
      }
    }
  }
  /// Names that other packages, or the language, call by themselves.
  private static let witnesses: Set<Substring> = [
    "defaultValueDescription", "immediateInitialValue",
    "OutboundIn", "handlerAdded", "handlerRemoved", "channelReadComplete", "channelWritabilityChanged",
    "channelInactive", "allKeys", "nestedContainer", "nestedUnkeyedContainer", "callAsFunction",
  ]

  /// The folders whose code has to do the same thing every time.
  static let machineFolders = [
    "Modules/Base/Core/", "Modules/Base/Wire/", "Modules/Storage/StorageNode/", "Modules/Storage/Volume/",
    "Modules/Testing/Simulation/",
    "Modules/Storage/Global/", "Modules/ControlPlane/Leadership/",
  ]

  /// What would make a machine depend on the process, the clock or the scheduler, and what to use instead.
  static let banned: [(call: String, replacement: String)] = [
    ("Date()", "take `now: Instant` as an argument"),
    (".now", "take `now: Instant` as an argument"),
    (".random(", "draw from a DeterministicGenerator that the caller passes"),
    (".randomElement(", "draw an index from a DeterministicGenerator"),
    (".shuffled(", "shuffle by indexes from a DeterministicGenerator"),
    (".shuffle(", "shuffle by indexes from a DeterministicGenerator"),
    ("SystemRandomNumberGenerator", "use DeterministicGenerator"),
    ("UUID()", "take an identity as an argument"),
    ("Task {", "return an effect; the shell runs it"),
    ("Task.detached", "return an effect; the shell runs it"),
    ("hashValue", "compute a CRC32C or compare values: hashes differ in every process"),
    ("try!", "handle the error, or use `precondition` for what cannot happen"),
  ]

  static func determinism(_ file: SourceText) -> [Violation] {
    guard isMachine(file.path) else { return [] }
    var found: [Violation] = []
    for (index, line) in file.code.enumerated() {
      for (call, replacement) in banned where uses(call, in: line) {
        found.append(
          Violation(path: file.path, line: index + 1, message: "`\(call)` in a machine: \(replacement)"))
      }
    }
    return found
  }

  /// Whether `line` has `call` as a whole word.
  ///
  /// A property of a value (`world.now`, virtual time) is not a clock.
  private static func uses(_ call: String, in line: String) -> Bool {
    let text = Array(line.utf8)
    let word = Array(call.utf8)
    guard text.count >= word.count else { return false }
    for start in 0...(text.count - word.count) where text[start..<(start + word.count)].elementsEqual(word) {
      let end = start + word.count
      if let last = word.last, isWord(last), end < text.count, isWord(text[end]) { continue }
      if let first = word.first, isWord(first), start > 0, isWord(text[start - 1]) { continue }
      if call == ".now" {
        var begin = start
        while begin > 0, isWord(text[begin - 1]) { begin -= 1 }
        let owner = text[begin..<start]
        let isValue = owner.first.map { (97...122).contains($0) } ?? (start > 0 && [41, 93].contains(text[start - 1]))
        if isValue, !owner.elementsEqual("clock".utf8) { continue }
      }
      return true
    }
    return false
  }
  private static func isWord(_ byte: UInt8) -> Bool {
    byte == 95 || (48...57).contains(byte) || (65...90).contains(byte) || (97...122).contains(byte)
  }

  /// What every file may import without declaring it.
  static let systemModules = ["Swift", "Synchronization", "_Concurrency"]
  /// What every file outside the state machines may import besides.
  static let foundationModules = ["Foundation", "FoundationEssentials", "FoundationXML"]
  /// What plugins and tests may import besides.
  static let outerModules = ["Testing", "XCTest", "Dispatch", "PackageDescription"]
  /// The one file that imports the C library by its name.
  static let cLibrary = "Modules/Base/System/CLibrary.swift"

  /// Imports go along the arrows of `Package.swift`, and Modules/ needs the toolchain only.
  static func layering(_ file: SourceText, _ manifest: Manifest) -> [Violation] {
    guard let target = manifest.target(owning: file.path) else {
      return [Violation(path: file.path, line: 1, message: "belongs to no target: add its folder to Package.swift")]
    }
    return file.imports.compactMap { line, module in
      func broken(_ message: String) -> Violation { Violation(path: file.path, line: line, message: message) }
      if systemModules.contains(module) || file.path == cLibrary { return nil }
      if ["Glibc", "Musl", "Darwin"].contains(module) { return broken("import BorealisSystem: it has the C library") }
      if foundationModules.contains(module) {
        guard isMachine(file.path) else { return nil }
        return broken("a machine must not import \(module): use the standard library")
      }
      if outerModules.contains(module) {
        guard !mayUseLibraries(file.path) else { return nil }
        return broken("a core module must not import \(module): use the standard library or BorealisSystem")
      }
      if module == "BorealisSystem", isMachine(file.path), file.path != "Modules/Base/Core/Instant+System.swift" {
        return broken("a machine must not import BorealisSystem: its host has the threads, clocks and files")
      }
      if target.dependencies.contains(module) { return nil }
      // The compiler can attribute the C library's socket types to this module of NIOCore.
      if module == "CNIOLinux", target.dependencies.contains("NIOCore") { return nil }
      return broken("\(target.name) does not depend on \(module): add it to Package.swift if the arrow points down")
    }
  }
  static func isMachine(_ path: String) -> Bool { machineFolders.contains { path.hasPrefix($0) } }

  /// What a target may depend on, by the folder that it is in.
  ///
  /// The first line that fits counts.
  private static let folders: [(folder: String, mayUse: [String])] = [
    ("Modules/Base/System", ["Modules/Base/System/"]),
    ("Modules/Library/", coreFolders + ["Modules/Library/", "Plugins/"]),
    ("Modules/Server/", coreFolders + ["Modules/Library/", "Modules/Server/", "Plugins/"]),
    ("Modules/Testing/Laboratory", ["Modules/", "Plugins/"]),
    ("Modules/Testing/Demo", ["Modules/"]),
    ("Modules/Testing/", coreFolders + ["Modules/Testing/"]),
    ("Modules/", coreFolders),
    ("Plugins/Integrations/", coreFolders + ["Plugins/ComputeEngine/"]),
    ("Plugins/KeyProvider/", coreFolders + ["Plugins/BackupSink/S3"]),
    ("Plugins/ModelEndpoint/", coreFolders + ["Plugins/BackupSink/S3"]),
    ("Plugins/", coreFolders + ["Plugins/Support/"]),
  ]
  /// The modules that need only the toolchain, and on which plugins are built.
  private static let coreFolders = ["Modules/Base/", "Modules/Protocols/", "Modules/Storage/", "Modules/ControlPlane/"]
  /// Whether the code at `path` may use other packages and the outer modules.
  private static func mayUseLibraries(_ path: String) -> Bool {
    let outer = ["Modules/Library/", "Modules/Server/", "Modules/Testing/Laboratory", "Modules/Testing/Demo"]
    return !path.hasPrefix("Modules/") || outer.contains { path.hasPrefix($0) }
  }
  /// Modules that must not know each other, by no detour: the lines at which the system comes apart.
  private static let strangers = [
    ("BorealisVolumeHost", "BorealisStorageNode"), ("BorealisInstanceHost", "BorealisStorageNode"),
    ("BorealisStorageNodeHost", "BorealisVolume"), ("BorealisFileStorageBackend", "BorealisVolume"),
    ("BorealisInstanceHost", "BorealisCluster"),
  ]

  /// Each target depends on what its folder allows, and on its own C.
  static func arrows(_ manifest: Manifest) -> [Violation] {
    var found: [String] = []
    for target in manifest.targets {
      guard let rule = folders.first(where: { target.path.hasPrefix($0.folder) }) else { continue }
      for name in target.dependencies {
        // Other packages and the system's libraries have no path.
        let path = manifest.targets.first { $0.name == name }?.path
        let isForTests = path?.hasPrefix("Modules/Testing/") == true
        if isForTests, !target.path.hasPrefix("Modules/Testing/") {
          found.append("\(target.name) must not depend on \(name), which is for tests")
        }
        let isAllowed = path.map { path in (rule.mayUse + [target.path + "/"]).contains { path.hasPrefix($0) } }
        guard !(isAllowed ?? mayUseLibraries(target.path)) else { continue }
        found.append("\(target.name) must not depend on \(name), which is outside the folders that it may use")
      }
    }
    for (name, other) in strangers where manifest.reached(from: name).contains(other) {
      found.append("\(name) must not depend on \(other): messages and orders cross that line")
    }
    return found.map { Violation(path: "Package.swift", line: 1, message: $0) }
  }

  /// What the quick start builds.
  static let quickStart = ["Borealis", "ClusterDemo", "VolumeQuickstart"]
  /// Plugins with packages of their own: they stand behind a trait, and the quick start does without.
  static let heavy = ["BorealisGRDB", "GRDB", "BorealisObservability", "Logging", "CoreMetrics", "NIOCore", "NIOPosix"]

  /// The quick start depends on no heavy plugin, by no detour.
  static func quickStart(_ manifest: Manifest) -> [Violation] {
    quickStart.flatMap { root in
      let reached = manifest.reached(from: root)
      return heavy.filter { reached.contains($0) }.map { name in
        Violation(
          path: "Package.swift", line: 1, message: "\(root) must not depend on \(name): the quick start builds it")
      }
    }
  }
}
