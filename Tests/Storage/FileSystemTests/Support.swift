import Borealis
import Foundation
import Synchronization

/// A clock that goes one nanosecond a look.
final class Counter: Sendable {
  private let value = Atomic<Int64>(1_000_000)
  func next() -> Int64 { value.wrappingAdd(1, ordering: .relaxed).newValue }
}

/// A new file system in memory, whose deleted files are given back by hand.
func makeFiles(_ change: (inout FileSystemOptions) -> Void = { _ in }) throws -> (
  VolumeFileSystem, InMemoryPageSpace
) {
  let space = InMemoryPageSpace()
  var options = FileSystemOptions()
  options.reclaiming = .byHand
  change(&options)
  return (try VolumeFileSystem.format(on: space, options: options), space)
}
