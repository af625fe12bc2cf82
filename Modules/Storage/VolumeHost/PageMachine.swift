import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisWire

/// The machine of a volume's writer or of a reader, as far as their hosts do the same with it.
protocol PageMachine: ~Copyable {
  mutating func receive(_ bytes: [UInt8], now: Instant, into effects: inout VolumeEffects)
  mutating func receive(_ header: MessageHeader, _ message: Message, now: Instant, into effects: inout VolumeEffects)
  mutating func readAhead(now: Instant, into effects: inout VolumeEffects) -> Bool
}

extension VolumeWriter: PageMachine {}
extension VolumeReader: PageMachine {}

// `step` is the host's: it takes the lock, calls its argument with the machine, and then does what the machine wants.
extension PageMachine where Self: ~Copyable {
  /// Gives the machine a message, which is decoded before the lock is taken: that goes over all bytes.
  static func deliver(_ bytes: [UInt8], by step: ((inout Self, inout VolumeEffects) -> Void) -> Void) {
    guard let (header, message) = try? Message.decode(bytes) else {
      return step { machine, effects in machine.receive(bytes, now: SystemClock.now, into: &effects) }
    }
    step { machine, effects in machine.receive(header, message, now: SystemClock.now, into: &effects) }
  }

  /// Has the machine ask for pages ahead of a reader; whether there may be more.
  static func askAhead(by step: ((inout Self, inout VolumeEffects) -> Void) -> Void) -> Bool {
    var mayGoOn = false
    step { machine, effects in mayGoOn = machine.readAhead(now: SystemClock.now, into: &effects) }
    return mayGoOn
  }
}
