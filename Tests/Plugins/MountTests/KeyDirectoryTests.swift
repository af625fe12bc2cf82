import BorealisTestSupport
import Testing

@testable import BorealisCommandLine

struct KeyDirectoryTests {
  @Test func aRotationFailsIfTheOldAuthorityRemains() throws {
    let directory = try TemporaryDirectory()
    defer { withExtendedLifetime(directory) {} }
    let keys = try KeyDirectory(directory.path)
    try keys.rotate(.finish)
    // Not even root can unlink a directory.
    _ = try directory.make("authority.previous.pem")
    #expect(throws: (any Error).self) { try keys.rotate(.finish) }
  }
}
