import Borealis
import BorealisVolume
import CBorealisSQLite
import Testing

@testable import BorealisSQLite

@Suite struct ErrorTests {
  @Test(arguments: [VolumeError.Outcome.notApplied, .unknown])
  func aClosedVolumeTellsTheClientToConnectAgain(outcome: VolumeError.Outcome) {
    let cause = VolumeError(.closed, operation: "read", outcome: outcome)
    let failure = SQLiteError(
      code: SQLITE_IOERR, message: "disk I/O error", isOutcomeUnknown: outcome == .unknown, volumeError: cause)
    let error = SQLError(failure, InstanceIdentifier("reader"), isEnded: false)
    #expect(error.code == .connectionLost && error.isOutcomeUnknown == (outcome == .unknown))
    #expect(error.message.hasSuffix("; connect again") && !error.message.contains("disk"))
  }
}
