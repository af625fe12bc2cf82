/// A reader that can load its database into memory in the background, while it accepts connections.
package protocol CacheWarmingEngineInstance: EngineInstance {
  /// Starts warming if the size of the database justifies it, and returns immediately.
  ///
  /// - Parameter readers: The number of readers that share the memory of this host, including this one.
  func warmCache(among readers: Int)
  /// The bytes that warming is going to load in total, or nil if it is not in progress; reading does not block.
  var warmingBytes: UInt64? { get }
}
