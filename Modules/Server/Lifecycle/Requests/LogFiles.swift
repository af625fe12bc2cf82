import BorealisSystem

/// A log of an instance's server.
public struct LogFile: Equatable, Sendable {
  /// A part of a log.
  public struct Portion: Equatable, Sendable {
    /// The text, which is at most 1 MiB of the file.
    public let text: String
    /// The position at which the next portion begins.
    public let marker: String
    /// Whether the file continues after the portion.
    public let hasMore: Bool
  }

  /// The name in the style of RDS, such as `error/postgresql.log`; that of a rotated file ends with `.1`.
  public let name: String
  /// The size in bytes.
  public let size: Int
  /// The time of the last write in seconds since the Unix epoch.
  public let lastWrittenSeconds: Int
  let inode: UInt64
  private let path: String
  private let secrets: SecretFolder

  /// Returns the logs in the folder of an instance, each followed by its rotated file if there is one; blocks.
  static func all(in folder: String, engine: String) -> [LogFile] {
    let secrets = SecretFolder(Files.parent(of: folder))
    let logs =
      engine == "mysql" || engine == "mariadb"
      ? [
        ("error/mysql-error.log", folder + "/log"),
        ("slowquery/mysql-slowquery.log", secrets.plaintextPath(for: folder + "/slow-log") + "/slow.log"),
      ]
      : [("error/\(engine).log", folder + "/log")]
    return logs.flatMap { name, file in ["", ".1"].compactMap { LogFile(name: name + $0, path: file + $0, secrets) } }
  }

  private init?(name: String, path: String, _ secrets: SecretFolder) {
    self.secrets = secrets
    var status = stat()
    guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
    (self.name, self.path, size, inode) = (name, path, Int(status.st_size), UInt64(status.st_ino))
    #if canImport(Darwin)
      lastWrittenSeconds = status.st_mtimespec.tv_sec
    #else
      lastWrittenSeconds = status.st_mtim.tv_sec
    #endif
  }

  /// Reads up to `lines` lines; blocks.
  ///
  /// - Parameters:
  ///   - marker: `0` for the first lines, the marker of a portion for the lines after it, or nil for the last lines.
  ///     The marker of a file that has since been replaced selects the first lines of the new file.
  ///   - lines: The maximum number of lines.
  public func read(from marker: String?, lines: Int) throws(LifecycleError) -> Portion {
    // Symbolic links are not followed. The database server could otherwise replace its log with a link, and so expose a
    // file that only this process may read.
    let descriptor = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
    defer { if descriptor >= 0 { close(descriptor) } }
    var status = stat()
    guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
      throw LifecycleError(.unavailable, nil, "The log \(name) cannot be read: \(Files.reason()).")
    }
    let (size, limit, newline) = (Int(status.st_size), 1 << 20, UInt8(ascii: "\n"))
    var start = max(0, size - limit)
    if let marker {
      guard let match = marker.wholeMatch(of: /0|([0-9]+):([0-9]{1,18})/) else {
        throw LifecycleError(.invalidValue, nil, "The marker is invalid; use 0 or the marker of an earlier response.")
      }
      start = match.1 == "\(status.st_ino)"[...] ? min(size, match.2.flatMap { Int($0) } ?? 0) : 0
    }
    var bytes = [UInt8](repeating: 0, count: min(limit, size - start))
    let wanted = bytes.count
    bytes.removeLast(wanted - max(0, pread(descriptor, &bytes, wanted, off_t(start))))
    let ends = bytes.indices.filter { bytes[$0] == newline }.map { $0 + 1 }
    var range = 0..<bytes.count
    if marker == nil {
      let starts = (start == 0 ? [0] : []) + ends.filter { $0 < bytes.count }
      range = (starts.suffix(max(1, lines)).first ?? 0)..<bytes.count
    } else if ends.count >= lines || start + bytes.count < size {
      range = 0..<(ends.prefix(max(1, lines)).last ?? bytes.count)
    }
    // An encrypted log is decrypted line by line, so a last line that is still being written is left for a later call.
    if secrets.isEncrypted, let end = ends.last, end < range.upperBound { range = min(range.lowerBound, end)..<end }
    let next = start + range.upperBound
    let text: String
    do { text = try secrets.opened(lines: String(decoding: bytes[range], as: UTF8.self)) } catch {
      throw LifecycleError(.unavailable, nil, "The log \(name) cannot be decrypted: \(error)")
    }
    return Portion(
      text: text, marker: "\(status.st_ino):\(next)",
      hasMore: next < size && !range.isEmpty)
  }
}

extension LifecycleService {
  /// Returns the logs that an instance has written; blocks.
  public func logFiles(ofInstance identifier: String, in region: String) throws(LifecycleError) -> [LogFile] {
    let (cluster, instance) = try instance(identifier, in: region)
    fetchFiles(of: cluster)
    return LogFile.all(in: folder(of: instance.record, in: cluster), engine: cluster.engine)
  }
  /// Returns the folder with the logs of an instance.
  package func folder(of instance: InstanceRecord, in cluster: ClusterRecord) -> String {
    let directory = supervisor.views?.directory(of: instance.id, in: cluster) ?? directory(of: cluster)
    return "\(directory)/\(cluster.engine)/\(cluster.databaseID)/\(instance.id)"
  }
}
