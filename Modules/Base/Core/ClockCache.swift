/// A bounded cache with clock-sweep eviction.
///
/// The sweep skips a value once if it was used since the previous pass. Everything is inlinable, so that each module
/// can specialize the cache for its key and value types.
@usableFromInline package struct ClockCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
  @usableFromInline var frames: [(key: Key, value: Value, isReferenced: Bool)] = []
  @usableFromInline var places: [Key: Int] = [:]
  @usableFromInline var hand = 0
  @usableFromInline let capacity: Int

  /// Creates an empty cache that keeps at most `capacity` values.
  @inlinable package init(capacity: Int) {
    precondition(capacity > 0, "the capacity of a cache must be at least 1")
    self.capacity = capacity
  }

  /// The number of values that are kept now.
  @inlinable package var count: Int { frames.count }

  /// Returns the value of a key, and marks it as used.
  @inlinable package mutating func find(_ key: Key) -> Value? {
    guard let at = places[key] else { return nil }
    frames[at].isReferenced = true
    return frames[at].value
  }

  /// Inserts or replaces the value of a key; if the cache is full, a new key evicts one that was not used recently.
  ///
  /// - Parameter isReferenced: whether the new value counts as used, so that the sweep skips it once.
  @inlinable package mutating func insert(_ value: Value, for key: Key, isReferenced: Bool) {
    if let at = places[key] {
      frames[at] = (key, value, isReferenced)
    } else if frames.count < capacity {
      places[key] = frames.count
      frames.append((key, value, isReferenced))
    } else {
      while frames[hand].isReferenced {
        frames[hand].isReferenced = false
        hand = hand + 1 == frames.count ? 0 : hand + 1
      }
      places[frames[hand].key] = nil
      places[key] = hand
      frames[hand] = (key, value, isReferenced)
      hand = hand + 1 == frames.count ? 0 : hand + 1
    }
  }
}
