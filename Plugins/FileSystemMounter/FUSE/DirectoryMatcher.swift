import BorealisFileSystem

/// Matches directories against path patterns incrementally, as the kernel looks up their names.
///
/// A FUSE request gives only a parent inode and one name, never a path, so each directory remembers how far it matches.
struct DirectoryMatcher: Sendable {
  /// A pattern's index and the number of its components that a directory has matched.
  private struct Step: Equatable, Sendable {
    var pattern: Int
    var names: Int
  }
  /// A directory that matches a pattern or a prefix of one.
  private struct Directory: Sendable {
    var parent: InodeNumber
    var name: FileName
    var steps: [Step]
  }
  private static let any: FileName = "*"
  private static let below: FileName = "**"
  private let patterns: [[FileName]]
  private var directories: [InodeNumber: Directory] = [:]

  /// Creates a matcher for paths from the root, where `*` matches any name and a final `**` a whole subtree.
  init(_ patterns: [[FileName]]) {
    self.patterns = patterns
    let steps = patterns.indices.map { Step(pattern: $0, names: 0) }
    directories[.root] = Directory(parent: .root, name: "", steps: steps)
  }
  /// Records a directory after a lookup, creation or rename.
  mutating func found(_ name: FileName, in directory: InodeNumber, _ inode: InodeNumber) {
    let steps = (directories[directory]?.steps ?? []).compactMap { step -> Step? in
      let names = patterns[step.pattern]
      guard step.names < names.count else { return nil }
      let wanted = names[step.names]
      if wanted == Self.below { return step }
      return wanted == Self.any || wanted == name ? Step(pattern: step.pattern, names: step.names + 1) : nil
    }
    let old = directories[inode]
    directories[inode] = steps.isEmpty ? nil : Directory(parent: directory, name: name, steps: steps)
    guard let old, old.steps != steps else { return }
    // A rename has changed what the directory matches. Update its tracked descendants now, because the kernel has
    // cached their names and will not look them up again.
    for (below, known) in directories where known.parent == inode && below != .root {
      found(known.name, in: inode, below)
    }
  }
  mutating func removed(_ inode: InodeNumber) { directories[inode] = nil }

  /// Returns the path components from the root of the mount to a directory, or nil if the directory is not tracked.
  func path(of directory: InodeNumber) -> [FileName]? {
    var (names, at): ([FileName], InodeNumber) = ([], directory)
    while at != .root {
      guard let known = directories[at], names.count < 64 else { return nil }
      names.append(known.name)
      at = known.parent
    }
    return names.reversed()
  }
  /// Returns the indexes of the patterns that a directory matches.
  func patterns(of directory: InodeNumber) -> [Int] {
    (directories[directory]?.steps ?? []).compactMap { step in
      let names = patterns[step.pattern]
      return step.names == names.count || names[step.names] == Self.below ? step.pattern : nil
    }
  }
}
