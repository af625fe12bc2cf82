import Borealis
import Foundation

/// The command line: pairs of `--name value`.
struct Options: Sendable {
  /// Each option with its values, the default first; an open option accepts other values as well.
  private static let all: [(name: String, chooses: String, values: [String], isOpen: Bool)] = [
    ("backend", "The StorageBackend", ["files", "memory", "custom"], false),
    ("replication", "The ReplicationPolicy", BuiltInPolicies.all.map(\.name), false),
    ("resolver", "The EndpointResolver", ["round-robin", "least-connections", "zone-aware"], false),
    ("capacity", "The writer's CapacityScaler", ["serverless:0.5-16", "predictive:0.5-16", "r6g.large"], true),
    (
      "reader-scaling", "The ReaderScaler",
      ["none", "3-4 cpu 0.6", "predictive 2-4 cpu 0.6", "step 3-4 cpu above 0.7 add 1"], true
    ),
    ("backup", "The BackupSink, or a path", ["on", "memory", "directory", "spooled", "off"], true),
    ("tier", "The storage tier", ["standard", "io-optimized"], false),
    ("engine", "The SQL engine", ["sqlite", "postgresql"], false),
    ("regions", "The number of Regions", ["1", "2", "3"], false),
  ]
  private var values = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0.values[0]) })

  /// Parses the arguments, and exits after `--help` or an invalid argument.
  init(_ arguments: ArraySlice<String>) {
    var rest = arguments
    while let word = rest.popFirst() {
      if word == "--help" || word == "-h" {
        print(Self.usage)
        exit(0)
      }
      guard let option = Self.all.first(where: { "--" + $0.name == word }) else {
        Self.fail("unknown option '\(word)'")
      }
      guard let value = rest.popFirst(), !value.hasPrefix("--") else { Self.fail("\(word) needs a value") }
      guard option.isOpen || option.values.contains(value) else { Self.fail("'\(value)' is not valid for \(word)") }
      values[option.name] = value
    }
  }

  subscript(name: String) -> String { values[name] ?? "" }

  private static var usage: String {
    let lines = all.map { option in
      let values = option.values.map { $0.contains(" ") ? "'\($0)'" : $0 } + (option.isOpen ? ["..."] : [])
      return "  --\(option.name.padding(toLength: 16, withPad: " ", startingAt: 0))\(option.chooses): "
        + values.joined(separator: ", ")
    }
    return (["Usage: ClusterBuilder [options]. The first value of each option is its default."] + lines)
      .joined(separator: "\n")
  }
  private static func fail(_ message: String) -> Never {
    FileHandle.standardError.write(Data("error: \(message)\n\(usage)\n".utf8))
    exit(64)
  }
}
