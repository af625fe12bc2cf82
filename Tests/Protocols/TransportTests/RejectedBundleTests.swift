import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisTCP

@Suite struct RejectedBundleTests {
  /// The test runs in a process of its own, because it redirects standard error.
  @Test func anInvalidReplacementCausesAWarning() async {
    await #expect(processExitsWith: .success) { try RejectedBundleTests.replaceBundle() }
  }

  static func replaceBundle() throws {
    try withTemporaryDirectory { directory in
      let (path, log) = (directory + "/node.pem", directory + "/errors")
      try ClusterAuthority(at: directory + "/authority.pem").makeBundle(for: .node, named: "n0", at: path)
      let bundle = try TLSBundle(at: path)
      let old = bundle.context
      try "not a bundle".write(toFile: path, atomically: true, encoding: .utf8)
      _ = dup2(creat(log, 0o600), STDERR_FILENO)
      try blockUntil("the warning names the file", seconds: 60) {
        try bundle.refreshed() === old && String(contentsOfFile: log, encoding: .utf8).contains(path)
      }
    }
  }
}
