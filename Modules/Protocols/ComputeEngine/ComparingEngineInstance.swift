/// An instance that, as a reader, compares its own data with the writer's.
package protocol ComparingEngineInstance: EngineInstance {
  /// One message for each table that is known to differ from the writer's; reading this property does not block.
  ///
  /// The reader endpoint does not route to the instance unless the list is empty.
  var differences: [String] { get }
}
