import Borealis
import BorealisParsing
import Foundation

// The text of the setting `localCache` and of `borealis serve --local-cache`.
extension LocalCacheOptions {
  /// The variables in which a service gives its clusters the text of its option and the file of their common budget.
  package static let (variable, budgetVariable): (String, String) = ("BOREALIS_LOCAL_CACHE", "BOREALIS_CACHE_BUDGET")

  /// Parses `auto`, `off`, `SIZE`, `DIRECTORY` or `DIRECTORY,SIZE`.
  package init(parsing text: String) throws(ControlError) {
    self.init()
    isEnabled = text.lowercased() != "off"
    guard isEnabled, text.lowercased() != "auto" else { return }
    let comma: String.Index? = text.lastIndex(of: ",")
    let last: String = comma.map { String(text[$0...].dropFirst()) } ?? text
    size = SizeParser.bytes(last).map { ByteCount($0) }
    directory = size == nil ? text : comma.map { String(text[..<$0]) }
    guard directory?.hasPrefix("/") != false else {
      throw ControlError("specify off, auto, a size such as 100GiB, an absolute path, or both as in /mnt/cache,100GiB")
    }
  }
  /// The text from which `init(parsing:)` creates these options, or nil for the defaults.
  package var text: String? {
    guard isEnabled else { return "off" }
    let amount: String? = size.map { $0.value % (1 << 30) == 0 ? "\($0.value >> 30)GiB" : "\($0.value >> 20)MiB" }
    let parts: [String] = [directory.map { URL(fileURLWithPath: $0).path }, amount].compactMap { $0 }
    return parts.isEmpty ? nil : parts.joined(separator: ",")
  }
  /// Throws if caches cannot be created with these options; blocks.
  package func check() throws(ControlError) {
    if let problem { throw ControlError("the local cache cannot be used: \(problem)") }
  }

  /// Applies what a service has chosen for all clusters of this machine, if it has started this process.
  package mutating func followService() throws(ControlError) {
    let environment: [String: String] = ProcessInfo.processInfo.environment
    guard text == nil, let chosen = environment[Self.variable] else { return }
    let options: LocalCacheOptions = try LocalCacheOptions(parsing: chosen)
    (isEnabled, directory, size) = (options.isEnabled, options.directory, options.size)
    budgetFile = environment[Self.budgetVariable]
  }
}

extension ClusterFile {
  /// The setting `localCache`.
  package var localCache: String? {
    get { self[stored: "localCache"] }
    set { self[stored: "localCache"] = newValue }
  }
}
