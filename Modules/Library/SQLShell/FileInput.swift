import Foundation

/// Reads a local file in parts.
final class FileParts {
  private static let partBytes = 1 << 18
  private let handle: FileHandle
  private let path: String
  /// The number of bytes read so far, and the size of the file.
  private(set) var (done, size) = (0, 0)

  init(_ path: String) throws {
    var isFolder: ObjCBool = false
    guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) else {
      throw ShellError("file \(path) does not exist")
    }
    guard !isFolder.boolValue else { throw ShellError("\(path) is a directory, not a file") }
    guard let handle = FileHandle(forReadingAtPath: path) else {
      throw ShellError("cannot read \(path): \(String(cString: strerror(errno)))")
    }
    self.handle = handle
    self.path = path
    size = (try? FileManager.default.attributesOfItem(atPath: path))?[.size] as? Int ?? 0
  }
  deinit { try? handle.close() }

  /// Returns the next part, or nil at the end of the file.
  func next() throws -> [UInt8]? {
    do {
      guard let part = try handle.read(upToCount: Self.partBytes), !part.isEmpty else { return nil }
      done += part.count
      return Array(part)
    } catch { throw ShellError("cannot read \(path) completely: \(error.localizedDescription)") }
  }
}

/// Reads the lines of a local file, whose encoding and line ends (LF, CR LF or CR) `ScriptLines` detects.
final class FileInput: ShellInput {
  private let parts: FileParts
  private var lines: ScriptLines
  private var isOver = false
  private(set) var failure: String?

  init(_ path: String, dialect: StatementReader.Dialect = .sqlite) throws {
    (parts, lines) = (try FileParts(path), ScriptLines(for: dialect))
  }

  var hasLine: Bool { lines.hasNext }
  func next(prompt: String) -> ShellLine {
    while true {
      if let line = lines.next() { return String(validating: line, as: UTF8.self).map { .line($0) } ?? .damaged }
      guard !isOver else { return .end }
      var part: [UInt8]?
      do { part = try parts.next() } catch { failure = "\(error)" }
      if let part { lines.add(part) } else { lines.end() }
      isOver = part == nil
    }
  }
}
