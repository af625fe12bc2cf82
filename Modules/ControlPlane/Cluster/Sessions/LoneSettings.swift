import BorealisSystem

/// The settings that calls have made on an endpoint, and that are applied after its setup for later pooled calls.
final class LoneSettings: Sendable {
  private typealias Setting = (name: String, sql: String)

  /// Identifies the endpoint, for engines whose connections cannot be shared with other endpoints.
  let owner: UInt64 = .random(in: 1...UInt64.max)
  private let settings = Guarded<[Setting]>([])

  var statements: [String] { settings.withLock { $0.map(\.sql) } }
  /// Adds a setting, which replaces an earlier one of the same name.
  func set(_ name: String, by sql: String) {
    settings.withLock { $0 = $0.filter { $0.name != name } + [(name: name, sql: sql)] }
  }
  /// Returns the current settings in an object that changes independently of this one.
  func copy() -> LoneSettings {
    let (copy, current) = (LoneSettings(), settings.withLock { $0 })
    copy.settings.withLock { $0 = current }
    return copy
  }
}
