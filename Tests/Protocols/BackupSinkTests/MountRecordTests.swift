import BorealisDirectoryBackupSink
import BorealisSystem
import BorealisTestSupport
import Testing

@Suite struct MountRecordTests {
  @Test func aFailedWriteOfTheRecordIsRetried() throws {
    try withTemporaryDirectory { directory in
      // The guard only examines its directory, and /proc is always a file system of its own.
      let mount = MountGuard("/proc", record: directory + "/records/mount")
      #expect(mount.problem() == nil)
      try Files.makeDirectory(directory + "/records", mode: 0o700)
      #expect(mount.problem() == nil)
      #expect(Files.text(of: directory + "/records/mount") == "/proc\n/proc\n")
    }
  }
}
