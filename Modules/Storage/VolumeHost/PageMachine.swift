import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisWire

/// The operations that the state machines of the writer and the reader share, so that their drivers can share code.
protocol PageMachine: ~Copyable {
  mutating func receive(_ bytes: [UInt8], now: Instant, into effects: inout VolumeEffects)
  mutating func receive(_ header: MessageHeader, _ message: Message, now: Instant, into effects: inout VolumeEffects)
  mutating func readAhead(now: Instant, into effects: inout VolumeEffects) -> Bool
}

extension VolumeWriter: PageMachine {}
extension VolumeReader: PageMachine {}

// The driver supplies `step`, which calls its argument with the state machine locked and then performs the effects.
extension PageMachine where Self: ~Copyable {
  /// Delivers a message, which is decoded before the lock is taken because verifying its checksum takes time.
  static func deliver(_ bytes: [UInt8], by step: ((inout Self, inout VolumeEffects) -> Void) -> Void) {
    guard let (header, message) = try? Message.decode(bytes) else {
      // The invalid bytes are passed on, so that the state machine also fails to decode them and counts the drop.
      return step { machine, effects in machine.receive(bytes, now: SystemClock.now, into: &effects) }
    }
    step { machine, effects in machine.receive(header, message, now: SystemClock.now, into: &effects) }
  }

  /// Runs one step of read-ahead, and returns whether more may be due.
  static func prefetch(by step: ((inout Self, inout VolumeEffects) -> Void) -> Void) -> Bool {
    var hasMore = false
    step { machine, effects in hasMore = machine.readAhead(now: SystemClock.now, into: &effects) }
    return hasMore
  }
}
