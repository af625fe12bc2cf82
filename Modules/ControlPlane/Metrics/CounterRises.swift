/// Turns the readings of counters, which start again from zero when their owner restarts, into increments.
package struct CounterRises<Key: Hashable & Sendable>: Sendable {
  private var last: [Key: (life: UInt64, value: UInt64)] = [:]

  package init() {}

  /// Returns how much a counter has risen since its last reading, or nil for its first reading.
  ///
  /// `life` is any number that changes when the counter restarts, in which case the whole value is the increase. If the
  /// value falls while `life` is unchanged, the result is 0 and the higher reading is kept.
  package mutating func rise(of key: Key, to value: UInt64, life: UInt64) -> Double? {
    guard let old = last.updateValue((life, value), forKey: key) else { return nil }
    guard old.life == life else { return Double(value) }
    if value < old.value { last[key] = old }
    return Double(value - min(value, old.value))
  }
}
