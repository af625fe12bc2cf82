import BorealisClusterDirectory
import BorealisSQLShell
import BorealisSystem
import CBorealisStandardFiles
import Foundation

/// The input of `borealis sql` for the client of a server engine: its arguments and their files, or standard input.
struct ClientScript {
  private let dialect: StatementReader.Dialect
  private let owner: String
  private var sql: [String]
  /// The beginning of standard input, or of each argument or its file; that of a named pipe is unknown and empty.
  private let heads: [[UInt8]]
  /// Whether `survey` has found no text in another encoding than UTF-8.
  private(set) var mayBeUTF8: Bool = true
  /// The file that is the only input, if `survey` has found that psql can read it itself.
  private(set) var unchangedFile: String?

  /// Looks at the beginning of the input without consuming it; the client will log in as `owner`.
  init(_ sql: [String], _ dialect: StatementReader.Dialect, owner: String) throws {
    (self.sql, self.dialect, self.owner) = (sql, dialect, owner)
    heads =
      sql.isEmpty
      ? [try Self.head(of: STDIN_FILENO)]
      : sql.map { argument in
        guard let path = Self.file(in: argument, dialect) else { return Array(argument.utf8.prefix(Self.headBytes)) }
        return (try? Self.withRegularFile(path, Self.head)) ?? []
      }
  }

  // MARK: Choosing the program

  var isDump: Bool { heads.contains(where: dialect.beginsDump) }
  var isOnlyDumps: Bool { heads.allSatisfy(dialect.beginsDump) }
  /// Whether some of the input is known to be UTF-8, or is converted to that.
  var isUnicode: Bool {
    sql.contains { Self.file(in: $0, dialect) == nil && !$0.utf8.allSatisfy { $0 < 128 } }
      || heads.contains { Self.lines(of: $0).hasMark }
  }
  /// Whether the input is one script, whose line numbers mean something to the user.
  var hasLines: Bool { sql.isEmpty || onlyFile != nil }
  /// The commands of the built-in shell among the arguments, or at the beginning of standard input.
  var shellCommands: [String] {
    guard sql.isEmpty else {
      return sql.filter {
        Self.file(in: $0, dialect) == nil && ($0.first == "." || dialect == .mysql && $0.first == "\\")
      }
    }
    var (lines, commands): (ScriptLines, [String]) = (Self.lines(of: heads[0]), [])
    while let line = lines.next() {
      let text: String = String(decoding: line, as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines)
      if text.isEmpty || text.hasPrefix("--") { continue }
      guard text.hasPrefix(".") else { break }
      commands.append(text)
    }
    return commands
  }
  /// Whether the input is a script or has commands of the client, unless only the built-in shell has its dot commands.
  ///
  /// Arguments that are plain SQL need no client: the built-in shell sends them to the server as they are.
  var needsClient: Bool {
    if sql.isEmpty { return shellCommands.allSatisfy(PSQLScript.hasCommand) }
    return sql.contains { Self.file(in: $0, dialect) == nil ? dialect.hasClientCommand($0) : shellCommands.isEmpty }
  }
  private var onlyFile: String? { sql.count == 1 ? Self.file(in: sql[0], dialect) : nil }

  /// Returns the path in a command such as `.read FILE`, or nil for any other text.
  static func file(in command: String, _ dialect: StatementReader.Dialect) -> String? {
    let names: [String] = [".read", "\\i"] + (dialect == .mysql ? ["source", "\\."] : [])
    guard command.utf8.count < headBytes, let words = try? SQLShell.words(command), words.count == 2 else { return nil }
    return names.contains(words[0]) ? words[1] : nil
  }

  // MARK: Running it

  /// Reads all regular files of the input, and throws before anything has run if the filter refuses one.
  mutating func survey() throws {
    if sql.isEmpty, Self.isRegular(STDIN_FILENO) { _ = try isUnchanged(STDIN_FILENO, name: "standard input") }
    for (index, argument) in sql.enumerated() {
      guard let path = Self.file(in: argument, dialect),
        try Self.withRegularFile(path, { try isUnchanged($0, name: path) }) == true, dialect == .postgresql
      else { continue }
      // psql reads the file itself, so that its errors name the file.
      if sql.count == 1 { unchangedFile = path } else { sql[index] = "\\include " + PSQLScript.word(path) }
    }
  }
  /// Filters a file without moving its position, and returns whether the client would get the same bytes.
  private mutating func isUnchanged(_ descriptor: Int32, name: String) throws(ControlError) -> Bool {
    // The key makes every dump differ from its file.
    var script: FilteredScript = FilteredScript(dialect, owner: owner, path: nil, key: "key") { _ in }
    var (offset, isSame, isUTF8): (off_t, Bool, Bool) = (lseek(descriptor, 0, SEEK_CUR), true, true)
    do {
      while !script.isOver {
        let part: [UInt8] = try FilteredScript.part { pread(descriptor, $0, $1, offset) }
        offset += off_t(part.count)
        try script.add(part) { line, translated in
          isSame = isSame && line.elementsEqual(translated)
          isUTF8 = isUTF8 && String(validating: line, as: UTF8.self) != nil
        }
      }
    } catch { throw ControlError("nothing was run, because \(name) cannot be used: \(error)") }
    mayBeUTF8 = mayBeUTF8 && isUTF8
    return isSame && !script.lines.hasMark
  }

  /// Calls `client` while a `ScriptFeed` writes this process's standard input, and returns whether both have succeeded.
  func feed(restricts: Bool = false, to client: () throws -> Bool) throws -> Bool {
    var arguments: [String] = [ScriptFeed.name, "--owner=\(owner)"]
    arguments += (dialect == .mysql ? ["--mysql"] : []) + (restricts ? ["--restricts"] : [])
    if let path = onlyFile {
      // The feed cannot open a path such as /dev/fd/63, which a shell has made for this process.
      Self.replaceInput(with: try Self.open(path))
      arguments.append("--path=\(path)")
    } else {
      arguments += ["--"] + sql
    }
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { throw ControlError("cannot create a pipe for the client: \(Files.reason())") }
    // The feed and the client must each inherit only their own end of the pipe, or neither would notice that the other
    // has exited.
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    let feed: ForegroundProcess = try ForegroundProcess(SystemInfo.executable, arguments, output: ends[1])
    close(ends[1])
    Self.replaceInput(with: ends[0])
    let succeeded: Bool = try client()
    // This closes the pipe's last read end, which ends a feed that still has input.
    Self.replaceInput(with: try Self.open("/dev/null"))
    return feed.wait() && succeeded
  }

  // MARK: Files

  private static let headBytes: Int = 4096

  static func open(_ path: String) throws(ControlError) -> Int32 {
    let descriptor: Int32 = Foundation.open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw ControlError("cannot read \(path): \(Files.reason())") }
    return descriptor
  }
  /// Calls `body` with an open file, or returns nil for a pipe, which can be opened and read only once.
  private static func withRegularFile<T>(_ path: String, _ body: (Int32) throws -> T) throws -> T? {
    var status: stat = stat()
    if stat(path, &status) == 0, status.st_mode & S_IFMT != S_IFREG { return nil }
    let descriptor: Int32 = try open(path)
    defer { close(descriptor) }
    return try body(descriptor)
  }
  private static func isRegular(_ descriptor: Int32) -> Bool {
    var status: stat = stat()
    return fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
  }
  private static func head(of descriptor: Int32) throws -> [UInt8] {
    var head: [UInt8] = [UInt8](repeating: 0, count: headBytes)
    let count: Int = borealis_peek(descriptor, &head, UInt(headBytes))
    // Some input, such as a socket, does not support peeking.
    guard count >= 0 || errno == EINVAL || errno == ESPIPE else {
      throw ControlError("cannot read the input: \(Files.reason())")
    }
    return Array(head[..<max(0, count)])
  }
  private static func lines(of head: [UInt8]) -> ScriptLines {
    var lines: ScriptLines = ScriptLines()
    lines.add(head)
    return lines
  }
  private static func replaceInput(with descriptor: Int32) {
    dup2(descriptor, STDIN_FILENO)
    close(descriptor)
  }
}
