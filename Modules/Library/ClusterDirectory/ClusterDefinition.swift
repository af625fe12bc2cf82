import BorealisParsing
import BorealisSystem
import Foundation

/// The versioned settings of a cluster, of which every host and Region has a copy.
///
/// Each setting carries the time of its last change, and a merge keeps the later one. Copies therefore converge in any
/// order of merges, and a copy that was not edited never overwrites a newer value.
package struct ClusterDefinition: Codable, Hashable, Sendable {
  /// The last change of one setting.
  struct Entry: Codable, Hashable, Sendable {
    /// The value, or nil if the setting was removed.
    var value: String?
    /// The revision that changed it, or 0 for an initial value that was taken from an existing `cluster.json`.
    var revision: Int
    /// The time of the change in nanoseconds since 1970, which is always later than that of the change before.
    var time: UInt64

    func supersedes(_ other: Entry) -> Bool {
      (time, revision, value ?? "") > (other.time, other.revision, other.value ?? "")
    }
  }
  private var format = 1
  /// The last change of each setting, under the key that the setting has in `ClusterFile.settings`.
  private(set) var entries: [String: Entry] = [:]

  /// Creates an empty definition.
  package init() {}
  /// Reads a definition that was found at `place`.
  package init(_ text: String, at place: String) throws(ControlError) { self = try StoredJSON.decode(text, at: place) }

  /// The definition as JSON.
  package var text: String { StoredJSON.encode(self) }
  /// The number of the latest change.
  package var revision: Int { entries.values.map(\.revision).max() ?? 0 }

  /// A copy of the definition with only the server parameters that all hosts and Regions share.
  package var sharedParameters: ClusterDefinition {
    var shared = self
    shared.entries = entries.filter { $0.key.hasPrefix(ClusterFile.key(ofParameter: "")) }
    return shared
  }

  /// Adopts each setting whose last change in `other` is later than its last change in this definition.
  package mutating func merge(_ other: ClusterDefinition) {
    entries.merge(other.entries) { own, theirs in theirs.supersedes(own) ? theirs : own }
  }
  /// Records `changes` as one new revision; a nil value removes its setting.
  package mutating func change(_ changes: [String: String?], now: UInt64) {
    let next = revision + 1
    for (key, value) in changes {
      let last = entries[key]
      if let last, last.revision > 0, last.value == value { continue }
      entries[key] = Entry(value: value, revision: next, time: max(now, (last?.time ?? 0) + 1))
    }
  }
  /// Adds an initial value, which every revision supersedes, unless the setting already has an entry.
  mutating func add(initial value: String?, for key: String) {
    if entries[key] == nil { entries[key] = Entry(value: value, revision: 0, time: 0) }
  }
}

/// Encodes and decodes JSON documents whose member `format` holds their version, which begins at 1.
package enum StoredJSON {
  /// Returns the text of a document, or nil only if there is no such file; blocks.
  package static func text(at path: String) throws(ControlError) -> String? {
    do throws(SystemError) { return try Files.textIfPresent(of: path) } catch { throw ControlError("\(error)") }
  }
  package static func encode(_ value: some Encodable) -> String { JSONText.encode(value) }
  package static func decode<Document: Decodable>(
    _ text: String, at place: String, advice: String = "remove it", highestFormat: Int = 1
  ) throws(ControlError) -> Document {
    let data = Data(text.utf8)
    if let head = try? JSONDecoder().decode(Head.self, from: data), !(1...highestFormat).contains(head.format) {
      throw ControlError(
        "\(place) has format \(head.format), but this version supports only \(highestFormat == 1 ? "format 1" : "formats up to \(highestFormat)"); use the version that wrote it"
      )
    }
    guard let document = try? JSONDecoder().decode(Document.self, from: data) else {
      throw ControlError("\(place) is damaged; \(advice)")
    }
    return document
  }
  private struct Head: Decodable { var format: Int }
}
