import Borealis
import BorealisClusterDirectory
import BorealisSystem

// Records which directory is the backup destination, so that no machine uses another one with the same path.
extension Catalog {
  /// Returns the destination that has the backup at a location as one of its folders.
  static func destination(ofBackupAt location: String) -> String {
    guard !location.hasPrefix("/") else { return Files.parent(of: location) }
    let address: Substring = location.prefix { $0 != "?" }
    return String(address[..<(address.lastIndex(of: "/") ?? address.endIndex)] + location.dropFirst(address.count))
  }

  /// Returns the destination `current`, which new clusters get, and those of all existing backups.
  func destinations(including current: String) -> SharedDestinations {
    let prefix: String.UTF8View = (current + "/").utf8
    let others: [String] = (clusters.map(\.backupLocation) + retainedBackups.map(\.location)).filter {
      !$0.utf8.starts(with: prefix) || $0.utf8.dropFirst(prefix.count).contains(UInt8(ascii: "/"))
    }
    let all: [String] = Set(others.map(Self.destination(ofBackupAt:)) + [current]).sorted()
    let marks: [String: String]? = platform.plantedBug == .ignoreMarks ? nil : destinationMarks
    return SharedDestinations(all.map { .init(location: $0, mark: marks?[$0]) })
  }

  /// Records the mark that most machines see for each directory that has none yet.
  ///
  /// A mark that only one machine sees may be in the empty mount point of that machine. A recorded mark is never
  /// replaced, so a backup stalls instead of continuing elsewhere.
  mutating func recordMarks(seenIn reports: [MachineReport]) {
    let found: [MachineFacts.Destination] = reports.flatMap { $0.facts?.destinations ?? [] }
    for location in Set(found.map(\.location)).sorted() where destinationMarks?[location] == nil {
      guard let mark = Self.sharedMark(among: found.filter { $0.location == location }) else { continue }
      destinationMarks = (destinationMarks ?? [:]).merging([location: mark]) { $1 }
    }
  }
  /// Returns the mark that most machines see in one destination, if at least two do.
  static func sharedMark(among seen: [MachineFacts.Destination]) -> String? {
    let counts: [String: Int] = Dictionary(seen.flatMap(\.marks).map { ($0, 1) }, uniquingKeysWith: +)
    return counts.filter { $0.value >= 2 }.max { ($0.value, $1.key) < ($1.value, $0.key) }?.key
  }
}

extension Supervisor {
  var destinations: SharedDestinations {
    store.current.destinations(including: Catalog.destination(ofBackupAt: layout.backupLocation(of: "service")))
  }
}
