import BorealisClusterDirectory
import BorealisSystem

/// The section of a file in the format of hosts(5) in which a service lists the names of its endpoints.
///
/// All other lines of the file are kept.
///
/// A service recognizes its own lines by its label, which is a random string that no other service has.
final class HostsFile: Sendable {
  private struct State: Sendable {
    let names: [String: String]
    let entries: [(address: String, name: String)]
    let section: String
    var revision: UInt64?
    /// The version of the file when it was last known to contain `section`, or nil if it must be written.
    var version: Files.Version?

    init(_ entries: [(address: String, name: String)] = [], label: String = "", revision: UInt64? = nil) {
      (self.entries, self.revision, names) = (entries, revision, Dictionary(entries) { $1 })
      // Every line must contain the label, so that `write` can find and replace it later.
      section = entries.map { "\($0.address) \($0.name)\($0.name.contains(label) ? "" : " # " + label)\n" }.joined()
    }
  }
  private let path: String
  private let state = Guarded(State())

  init(at path: String) { self.path = path }

  /// Returns the name that the file gives to an address.
  func name(of address: String) -> String? { state.withLock { $0.names[address] } }

  /// Writes the catalog's endpoint names unless the file has them already, and returns an error message or nil; blocks.
  @discardableResult
  func update(_ catalog: Catalog) -> String? {
    guard let label = catalog.nameLabel else { return nil }
    return update(label: label, entries: catalog.endpointNames, revision: catalog.revision ?? 0)
  }
  /// Writes `entries` unless the file has them already, and returns an error message or nil; blocks.
  ///
  /// `revision` is the version of the catalog from which the entries come, if it is known. The previous entries are
  /// used instead if `entries` is nil, or if `revision` is not above the revision of the previous entries.
  func update(label: String, entries: @autoclosure () -> [(address: String, name: String)]?, revision: UInt64? = nil)
    -> String?
  {
    state.withLock { state in
      if revision.map({ new in state.revision.map { $0 < new } ?? true }) ?? true, let entries = entries() {
        state.revision = revision
        if !entries.elementsEqual(state.entries, by: ==) { state = State(entries, label: label, revision: revision) }
      }
      guard state.version == nil || state.version != Files.version(of: path) else { return nil }
      do {
        state.version = try write(state.section, label: label)
        return nil
      } catch { return "\(error)" }
    }
  }
  /// Replaces the section in place, because a container's `/etc/hosts` is a mount point that cannot be replaced by
  /// renaming a new file.
  private func write(_ section: String, label: String) throws(ControlError) -> Files.Version? {
    let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
    guard descriptor >= 0 else { throw ControlError("cannot write \(path): \(Files.reason())") }
    defer { Files.closeLocked(descriptor) }
    // Several services can share one file.
    guard waitUntil(seconds: 5, { flock(descriptor, LOCK_EX | LOCK_NB) == 0 }) else {
      throw ControlError("another process keeps \(path) locked")
    }
    let old = Files.bytes(of: path, bytesMax: 1 << 28)
    let mark = "# Borealis maintains the lines with the names of service \(label)."
    let own = Array("\(label).".utf8)
    var lines = old.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).filter { line in
      let text = String(decoding: line, as: UTF8.self).trimmingSuffix
      return !(text.hasSuffix(ManagedNetwork.nameSuffix) && line.firstRange(of: own) != nil) && text != mark
        && !text.hasSuffix(" # " + label)
    }
    if lines.last?.isEmpty == true { lines.removeLast() }
    let new = lines.flatMap { $0 + [UInt8(ascii: "\n")] } + Array((section.isEmpty ? "" : mark + "\n" + section).utf8)
    // Two services that share the file would otherwise keep moving their sections to its end.
    if new.count == old.count, old.firstRange(of: (mark + "\n" + section).utf8) != nil {
      return Files.version(of: path)
    }
    // This service's section is last, so that a write that is cut short by a full disk loses none of the other lines.
    guard
      new == old || pwrite(descriptor, new, new.count, 0) == new.count && ftruncate(descriptor, off_t(new.count)) == 0
    else { throw ControlError("cannot write \(path): \(Files.reason())") }
    return Files.version(of: path)
  }
}

extension String {
  /// The text without the white space at its end.
  fileprivate var trimmingSuffix: Substring {
    self[..<(lastIndex { !$0.isWhitespace }.map(index(after:)) ?? startIndex)]
  }
}
