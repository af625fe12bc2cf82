import ArgumentParser
import BorealisSystem
import Synchronization

/// Records the signals that would end a command, so that it can first remove its temporary files and processes.
enum SignalTrap {
  private static let last: Atomic<Int32> = Atomic(0)
  private static let pending: Atomic<Int32> = Atomic(0)

  /// Catches the signals until the process ends; one that is ignored, as under `nohup`, stays ignored.
  static func install() {
    // A handler must not be the first to use these variables, because their initialization takes a lock.
    last.store(0, ordering: .relaxed)
    pending.store(0, ordering: .relaxed)
    signal(SIGPIPE, SIG_IGN)
    for number in [SIGINT, SIGTERM, SIGHUP, SIGQUIT] {
      if unsafeBitCast(signal(number, SIG_IGN), to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self) { continue }
      signal(number) { received in
        SignalTrap.last.store(received, ordering: .relaxed)
        SignalTrap.pending.store(received, ordering: .relaxed)
      }
    }
  }
  /// Throws the exit code with which a shell reports a signal, if one has arrived.
  static func check() throws {
    let number: Int32 = last.load(ordering: .relaxed)
    if number != 0 { throw ExitCode(128 + number) }
  }
  /// Returns the signal that has arrived since the last call, unless the terminal has also sent it to the children.
  static func takeSignalToForward() -> Int32? {
    let number: Int32 = pending.exchange(0, ordering: .relaxed)
    guard number == SIGINT || number == SIGQUIT else { return number == 0 ? nil : number }
    let terminal: Int32 = open("/dev/tty", O_RDONLY | O_CLOEXEC)
    guard terminal >= 0 else { return number }
    defer { close(terminal) }
    return tcgetpgrp(terminal) == getpgrp() ? nil : number
  }
}
