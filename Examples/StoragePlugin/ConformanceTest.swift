import Borealis
import BorealisConformance

/// Runs every check of the `StorageBackend` contract against the plugin, and returns how many have passed.
///
/// In a test target, the same test is written as follows:
///
///     @Test(arguments: StorageBackendConformance.checks)
///     func conforms(check: StorageBackendConformance.Check) throws {
///       #expect(try check.run { SimulatedDevices() } == .passed)
///     }
func checkConformance() throws -> Int {
  for check in StorageBackendConformance.checks {
    let outcome = try check.run { SimulatedDevices() }
    guard outcome == .passed else { throw FalseClaim(claim: "the check '\(check)' can run, but it is \(outcome)") }
  }
  return StorageBackendConformance.checks.count
}

/// Two devices in memory that can lose power, fill up and fail their syncs, so that no check has to be left out.
final class SimulatedDevices: StorageBackendPlace {
  let abilities = StorageBackendConformance.Ability.allCases
  private let devices = (0..<2).map { FaultyStorageBackend(InMemoryStorageBackend(), seed: UInt64($0)) }

  init() { for device in devices { device.close() } }

  func open() throws(StorageBackendError) -> any StorageBackend {
    try devices[0].reopen()
    return try TieredStorageBackend(fast: devices[0]) { _ throws(StorageBackendError) in
      try devices[1].reopen()
      return devices[1]
    }
  }
  func losePower(seed: UInt64) throws -> any StorageBackend {
    var generator = DeterministicGenerator(seed: seed)
    for device in devices {
      device.crash(using: &generator, .random)
      device.close()
    }
    return try open()
  }
  func setFull(_ isFull: Bool) { for device in devices { device.setFull(isFull) } }
  func setSyncsFail(_ fail: Bool, of file: StorageFile) {
    for device in devices {
      device.removeFaults(labelled: "sync")
      if fail { device.inject(StorageFault("sync", file: file, operation: .sync, times: nil, effect: .failAndForget)) }
    }
  }
  func destroy() { for device in devices { device.close() } }
}
