/// The table of contents of a dump, from which `pg_restore` can load a part.
///
/// Entries are told apart by their numbers and types, because the name of an object can be any text.
struct DumpContents {
  /// The row of a system catalog.
  struct Address: Hashable {
    let catalog: Int
    let object: Int
  }
  struct Entry {
    let number: Int
    let address: Address
    /// The type, the schema, the name and the owner.
    let text: Substring
    var dependencies: [Int] = []

    var isSchema: Bool { address.catalog == 2615 }
    var isAboutSchema: Bool { isSchema || text.hasPrefix("ACL - SCHEMA ") }
  }
  private(set) var entries: [Entry] = []

  /// Parses the output of `pg_restore --list --verbose`.
  init(_ lines: [String]) {
    for line in lines {
      let words: [Substring] = line.split(separator: " ", maxSplits: 3)
      if line.hasPrefix(";\tdepends on:"), !entries.isEmpty {
        entries[entries.count - 1].dependencies = line.split(separator: " ").compactMap { Int($0) }
      } else if words.count == 4, let number = Int(words[0].dropLast()), let catalog = Int(words[1]),
        let object = Int(words[2])
      {
        entries.append(Entry(number: number, address: Address(catalog: catalog, object: object), text: words[3]))
      }
    }
  }

  /// Removes objects together with everything that depends on them.
  mutating func omit(_ objects: Set<Address>) {
    var omitted: Set<Int> = []
    var count: Int
    repeat {
      count = omitted.count
      for entry in entries where objects.contains(entry.address) || entry.dependencies.contains(where: omitted.contains)
      {
        omitted.insert(entry.number)
      }
    } while omitted.count > count
    entries.removeAll { omitted.contains($0.number) }
  }
  /// Removes the creation, the owners and the comments of schemas, and keeps their privileges and their contents.
  ///
  /// - Parameter hasPublic: Whether `public` is among them, which can have a comment without having an entry.
  mutating func keepExisting(schemas: Set<Int>, hasPublic: Bool) {
    let numbers: Set<Int> = Set(entries.filter { $0.isSchema && schemas.contains($0.address.object) }.map(\.number))
    entries.removeAll { entry in
      guard entry.text.hasPrefix("COMMENT - SCHEMA ") else { return numbers.contains(entry.number) }
      return entry.dependencies.contains(where: numbers.contains)
        || hasPublic && entry.text.hasPrefix("COMMENT - SCHEMA \"public\" ")
    }
  }
  /// Returns a list for `--use-list`, either of the schemas with their privileges or of all other entries.
  func list(ofSchemas: Bool) -> String {
    entries.filter { $0.isAboutSchema == ofSchemas }.map { "\($0.number);\n" }.joined()
  }
}
