import Borealis
import BorealisSystem

/// The file `destinations.json`, in which the leader of a service tells each machine its backup destinations.
package struct SharedDestinations: Codable, Equatable, Sendable {
  package struct Entry: Codable, Equatable, Sendable {
    /// A directory or a URL, below which each backup has a folder.
    package let location: String
    /// The name of the `DestinationMark` of a directory, once two machines have seen it.
    package let mark: String?

    package init(location: String, mark: String?) { (self.location, self.mark) = (location, mark) }
  }
  package static let fileName: String = "destinations.json"
  private static let lastRead: LastResult<String, SharedDestinations?> = LastResult()

  private var format: Int = 1
  package let entries: [Entry]

  package init(_ entries: [Entry]) { self.entries = entries }
  /// Reads the file in a machine's directory; blocks.
  ///
  /// A missing or damaged file has no entries. The machine's agent writes it again within a second.
  package init(onMachine directory: String) {
    let text: String = Files.text(of: "\(directory)/\(Self.fileName)") ?? ""
    entries = Self.lastRead.value(for: text) { try? StoredJSON.decode(text, at: Self.fileName) }?.entries ?? []
  }
  /// Reads the file of the machine that has a host's directory in its folder `hosts`; blocks.
  package init(ofHostIn directory: String) { self.init(onMachine: directory + "/../..") }

  package var marks: [DestinationMark] {
    entries.compactMap { entry in entry.mark.map { DestinationMark(destination: entry.location, name: $0) } }
  }
}
