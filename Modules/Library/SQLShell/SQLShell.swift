import BorealisParsing
import BorealisSQLite

/// A SQL shell, which sends statements to an executor, formats the results, and runs dot commands itself.
///
/// It is used by one thread.
///
///     let show = { (text: String) in print(text, terminator: "") }
///     let shell = SQLShell(SessionExecutor(session), name: "orders", output: show, errors: show)
///     let isFine = shell.run(TextInput("SELECT * FROM orders;\n.tables"))
package final class SQLShell {
  /// How results are shown.
  package var format = ResultFormat.table
  /// Whether results begin with the names of their columns.
  package var hasHeaders = true
  /// Whether the duration of each statement is shown.
  package var isTimed = false
  /// Whether the first error ends a script; `.bail off` disables this.
  package var stopsAtErrors = true
  /// Whether each statement is shown before its result.
  package var isEchoing = false
  /// Whether the number of changed rows is shown.
  package var showsChanges: Bool
  /// The column separator that the user has chosen for the list format and for `.import`, or nil for their defaults.
  var separator: String?
  /// The command line of the engine's own client, which error messages suggest for an engine other than SQLite.
  package var otherShell = "psql"
  /// Dumps a database or a table of an engine other than SQLite to standard output as SQL, with rows if `hasData`.
  package var dump: ((_ table: String?, _ hasData: Bool) throws -> Void)?
  /// The interval at which a long statement, import or dump reports its progress.
  package var progressInterval = Duration.seconds(10)
  /// The text that is shown for NULL in tables and lists.
  package var nullText = "[null]"
  let executor: any SQLExecutor
  let dialect: StatementReader.Dialect
  let output: (String) -> Void
  private let errors: (String) -> Void
  private let name: String
  /// Whether a person is typing, in which case errors do not end the shell.
  private let isInteractive: Bool
  /// Whether `.quit` has been read.
  var isEnding = false
  /// The nesting depth of `.read`.
  var depth = 0
  /// When progress was last reported, or when the statement or command began.
  private var lastProgressAt = ContinuousClock.now
  private let files: (String) throws -> any ShellInput

  /// Creates a shell.
  ///
  /// - Parameters:
  ///   - name: The name of the database in the prompt.
  ///   - dialect: The grammar of the statements.
  ///   - isInteractive: Whether to show prompts and to continue after errors.
  ///   - files: Opens the files that `.read` names, which are local ones by default.
  ///   - output: Receives the results in pieces.
  ///   - errors: Receives one error message, warning or progress report in each call.
  package init(
    _ executor: any SQLExecutor, name: String, dialect: StatementReader.Dialect = .sqlite, isInteractive: Bool = false,
    files: ((String) throws -> any ShellInput)? = nil,
    output: @escaping (String) -> Void, errors: @escaping (String) -> Void
  ) {
    self.executor = executor
    self.dialect = dialect
    showsChanges = isInteractive
    self.name = name
    self.isInteractive = isInteractive
    self.files = files ?? { try FileInput($0, dialect: dialect) }
    self.output = output
    self.errors = errors
    executor.onProgress { [weak self] in self?.report(progress: $0) }
  }

  /// Runs `input` until its end or `.quit`, or in a script with `stopsAtErrors` until the first error.
  ///
  /// - Returns: False if an error has ended it.
  package func run(_ input: any ShellInput) -> Bool { run(input, isTyped: isInteractive, file: nil) }

  /// Runs `input`, and includes the name `file` in error messages.
  func run(_ input: any ShellInput, isTyped: Bool, file: String?) -> Bool {
    var reader = StatementReader(dialect)
    var lineNumber = 0
    var batch = Batch()
    // The shell continues after an error in typed input, or after `.bail off` while the session lasts.
    var continuesAfterError: Bool { isTyped || !stopsAtErrors && !executor.isSessionLost }
    while !isEnding {
      if isTyped, executor.isSessionLost { startNewSession(input, &reader) }
      switch input.next(prompt: isTyped ? prompt(reader.isInside) : "") {
      case .interrupted: reader = StatementReader(dialect)
      case .damaged:
        lineNumber += 1
        guard run(&batch, file: file) || continuesAfterError else { return false }
        reader.discard()
        reader.skipLine()
        report(SQLShell.notUTF8, line: lineNumber, file: file, text: "")
        if !continuesAfterError { return false }
      case .end:
        guard run(&batch, file: file) || continuesAfterError else { return false }
        // After a read error, the last statement is not run, because it may be truncated and lack its WHERE clause.
        if let failure = input.failure {
          report(ShellError(failure), line: lineNumber + 1, file: file, text: "")
          return false
        }
        // The last statement does not need a semicolon.
        guard let last = reader.rest() else { return true }
        return run(last, file: file) || continuesAfterError
      case .line(let text):
        lineNumber += 1
        let line = lineNumber == 1 ? ScriptText.withoutMark(text) : text
        if !reader.isInside, !isTyped, dialect.isDumpHeader(line.utf8) {
          if run(&batch, file: file) { report(SQLShell.needsClient, line: lineNumber, file: file, text: line) }
          return false
        }
        if !reader.isInside, let command = SQLShell.command(line) {
          reader.skipLine()
          guard run(&batch, file: file) || continuesAfterError else { return false }
          lastProgressAt = .now
          do { try run(command: command) } catch {
            report(error, line: lineNumber, file: file, text: command)
            if !continuesAfterError { return false }
          }
          continue
        }
        reader.add(line)
        while !isEnding, !executor.isSessionLost, let statement = reader.next() {
          if !isTyped, canBatch(statement) {
            batch.statements.append(statement)
            guard batch.isFull else { continue }
            guard run(&batch, file: file) || continuesAfterError else { return false }
          } else {
            guard run(&batch, file: file) || continuesAfterError else { return false }
            if !run(statement, file: file), !continuesAfterError { return false }
          }
        }
        // The batch runs when no more input is ready, because the sender may be waiting for the results.
        if !input.hasLine, !run(&batch, file: file), !continuesAfterError { return false }
      }
    }
    return true
  }
  static let notUTF8 = ShellError("the input \(TextFile.refusal), or use .import on the original database")
  private static let needsClient: ShellError = ShellError(
    "a dump is loaded by the engine's client; install that, and give `borealis sql` the dump as its only input")
  /// Tells the user that the session is lost, and drops the input that was meant for it.
  private func startNewSession(_ input: any ShellInput, _ reader: inout StatementReader) {
    input.discardPending()
    reader = StatementReader(dialect)
    executor.acceptNewSession()
    note("the next statement runs in a new session, without the settings and temporary tables of the lost one")
  }
  /// Returns the text of a dot command, or nil for SQL.
  private static func command(_ line: String) -> String? {
    let text = line.drop { $0 == " " || $0 == "\t" }
    guard text.first == "." || text.first == "\\" else { return nil }
    return text.last?.isNewline == true ? String(text.dropLast()) : String(text)
  }
  private func prompt(_ isInside: Bool) -> String {
    name + (executor.isInTransaction ? "*" : "") + (isInside ? "-> " : "=> ")
  }

  // MARK: Statements

  /// Returns whether a statement may be sent together with others in one request.
  ///
  /// After a lost connection, it is unknown which statements of a batch were committed, and continuing could repeat
  /// some. Batches are therefore used only inside a transaction, or if an error ends the script.
  private func canBatch(_ statement: StatementReader.Statement) -> Bool {
    statement.isPlainInsert && !isTimed && !isEchoing && !showsChanges && (stopsAtErrors || executor.isInTransaction)
  }
  /// Runs the batched statements, and returns false if one has failed.
  private func run(_ batch: inout Batch, file: String?) -> Bool {
    var (rest, isFine) = (batch.statements[...], true)
    batch.statements.removeAll(keepingCapacity: true)
    while !rest.isEmpty {
      let (done, failure) = executor.run(batch: rest.map(\.text))
      rest = rest.dropFirst(done)
      guard let failure, let failed = rest.popFirst() else { break }
      report(failure, line: failed.line, file: file, text: failed.text)
      isFine = false
      if stopsAtErrors || executor.isSessionLost { break }
    }
    return isFine
  }
  /// Runs a statement and shows its result, and returns false if it has failed.
  private func run(_ statement: StatementReader.Statement, file: String?) -> Bool {
    do {
      try show(statement.text)
      return true
    } catch {
      report(error, line: statement.line, file: file, text: statement.text)
      return false
    }
  }
  /// Runs a statement and shows its result.
  func show(_ sql: String) throws {
    if isEchoing { output(sql + "\n") }
    lastProgressAt = .now
    var writer: ResultWriter?
    let summary = try executor.run(dialect == .sqlite ? try localized(sql) : sql) { part in
      switch part {
      case .columns(let names):
        writer = ResultWriter(
          format, columns: names, hasHeaders: hasHeaders,
          nullText: format == .csv ? "" : nullText, output)
        writer?.separator = separator ?? "|"
      case .row(let row): writer?.add(row)
      }
    }
    writer?.end()
    // The executor for a running cluster sends no columns for an empty result, so no `ResultWriter` was created to
    // print the empty JSON array.
    if writer == nil, format == .json, SQLShell.returnsRows(sql) { output("[]\n") }
    if showsChanges, writer == nil, let changes = summary.changes, changes > 0 {
      output("\(changes) row\(changes == 1 ? "" : "s") changed\n")
    }
    if !summary.note.isEmpty { errors(summary.note + "\n") }
    if isTimed { output("Time: \(SQLShell.milliseconds(summary.elapsed)) ms\n") }
  }
  private static func returnsRows(_ sql: String) -> Bool {
    switch sql.prefix(while: { $0.isLetter }).lowercased() {
    case "select", "values", "table": true
    case "with": sql.firstMatch(of: /(?i)\b(insert|update|delete|replace|merge)\b/) == nil
    default: false
    }
  }
  static func milliseconds(_ time: Duration) -> String {
    let microseconds = time.components.seconds * 1_000_000 + time.components.attoseconds / 1_000_000_000_000
    let fraction = String(microseconds % 1000 + 1000).dropFirst()
    return "\(microseconds / 1000).\(fraction)"
  }

  // MARK: Errors

  /// Reports a warning.
  func note(_ text: String) { errors("note: \(text)\n") }
  /// Reports progress, at most once in each `progressInterval`.
  func report(progress text: @autoclosure () -> String) {
    guard ContinuousClock.now - lastProgressAt > progressInterval else { return }
    lastProgressAt = .now
    note(text())
  }
  private func report(_ error: any Error, line: Int, file: String?, text: String) {
    var message = "error"
    if !isInteractive || file != nil { message += " in \(file.map { "\($0), " } ?? "")line \(line)" }
    if let error = error as? SQLiteError {
      message += ": \(error.message) (SQLite code \(error.extendedCode))"
      if let cause = error.cause { message += "\n  \(cause)" }
      // The message of a running cluster already says this.
      let unknown = "whether it was committed is unknown"
      if error.isOutcomeUnknown, !error.message.hasSuffix(unknown) { message += "\n  " + unknown }
    } else {
      message += ": \(error)"
    }
    if !isInteractive || file != nil { message += "\n  " + SQLShell.shortened(text) }
    errors(message + "\n")
  }
  /// The beginning of a statement, on one line.
  private static func shortened(_ text: String) -> String {
    // Only the beginning is processed, because a statement can have hundreds of megabytes.
    let start = text.unicodeScalars.prefix(1000)
    let words = ShownText.oneLine(String(start).split(whereSeparator: \.isWhitespace).joined(separator: " "))
    return words.count <= 100 && start.endIndex == text.endIndex ? words : words.prefix(100) + " ..."
  }

  /// Reads another file, with its own line numbers.
  func read(_ path: String) throws {
    guard depth < 16 else {
      throw ShellError(".read commands are nested more than 16 levels deep; check whether a file reads itself")
    }
    let input = try files(path)
    depth += 1
    defer { depth -= 1 }
    // If an error ends the file, `.read` itself fails, which can end the calling script too.
    if !run(input, isTyped: false, file: path) { throw ShellError("stopped reading \(path) because of an error") }
  }
}

/// An error in a shell command or its input.
struct ShellError: Error, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}
