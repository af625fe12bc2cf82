import BorealisTestSupport
import Borealis
import BorealisMount
import Foundation
import Testing

/// Mounting and unmounting.
@Suite("Mount: mounter", .serialized)
struct MounterTests {
  private func failure(_ body: () throws -> Void) -> MountError? {
    do { try body() } catch { return error as? MountError }
    return nil
  }
  private func memory() throws -> VolumeFileSystem { try VolumeFileSystem.format(on: InMemoryPageSpace()) }

  @Test func directoriesThatCannotBeUsed() throws {
    let mounted = try Mounted()
    let mounter = FUSEMounter()
    let full = try mounted.directory.make("full/below")
    let folder = mounted.directory.path
    for path in [folder + "/full", folder + "/none", mounted.point, "/proc", "/dev/null"] {
      let error = failure { _ = try mounter.mount(try memory(), at: path, options: MountOptions()) }
      #expect(error?.code == .unusableDirectory, "\(path): \(String(describing: error))")
    }
    #expect(mounted.mount.isMounted)
    let below = try mounter.mount(try memory(), at: full + "/", options: MountOptions())
    #expect(below.path == full)
    try below.unmount(timeoutMilliseconds: 60_000)
    #expect(!below.isMounted)
  }
  @Test func withoutTheDeviceItSaysWhatToDo() throws {
    let directory = try TemporaryDirectory()
    let error = failure {
      _ = try FUSEMounter(device: "/dev/no-such-fuse").mount(
        try memory(), at: directory.path, options: MountOptions())
    }
    #expect(error?.code == .notPossible)
    #expect(error?.detail.contains("modprobe fuse") == true)
    #expect(error?.detail.contains("--device") == true)
  }
  @Test func somebodyElseUnmounts() throws {
    let mounted = try Mounted()
    try mounted.check("mark")
    #expect(try Programs.run(["umount", mounted.point]).status == 0)
    try mounted.unmount()
    #expect(!mounted.mount.isMounted)
    try mounted.mountAgain()
    #expect(try mounted.files.lookup("mark", in: .root).size == 1)
  }
  /// Detached by somebody, with a file open, and another mount in its place: that one is left alone.
  @Test func whatTookItsPlaceIsLeftAlone() throws {
    let mounted = try Mounted()
    let holder = try Started([try Programs.path(Programs.probe), mounted.point, "check", "hold"])
    #expect(holder.line(with: "open") != nil)
    #expect(try Programs.run(["umount", "-l", mounted.point]).status == 0)
    let other = try FUSEMounter().mount(try memory(), at: mounted.point, options: MountOptions())
    #expect(failure { try mounted.mount.unmount(timeoutMilliseconds: 100) }?.code == .busy)
    holder.input.fileHandleForWriting.write(Data("x".utf8))
    #expect(holder.readAll().contains("write: ok"))
    try mounted.unmount()
    #expect(!mounted.mount.isMounted)
    mounted.mount.abort()
    #expect(other.isMounted)
    try mounted.check("mark")
    try other.unmount(timeoutMilliseconds: 60_000)
  }
  @Test func readOnly() throws {
    let mounted = try Mounted { $0.isReadOnly = true }
    try mounted.check("read-only")
  }
  @Test func mountsComeAndGo() throws {
    let mounted = try Mounted()
    for _ in 0..<20 {
      try mounted.check("mark")
      try mounted.unmount()
      try mounted.mountAgain()
    }
    #expect(mounted.mount.statistics.failures == 0)
  }

  enum End: CaseIterable { case unmounted, stopped, killed }
  /// An ordinary user mounts through fusermount3, and unmounts; or ends it while a file is open; or its process is
  /// killed.
  @Test(arguments: End.allCases) func anOrdinaryUser(_ end: End) throws {
    try Mounted.requireDevice()
    var numbers = stat()
    try #require(
      stat("/dev/fuse", &numbers) == 0 && numbers.st_mode & 0o666 == 0o666,
      "ordinary users may not open /dev/fuse: `chmod 666 /dev/fuse` (`make setup-server` does it)")
    let directory = try TemporaryDirectory()
    // Where the tests are built may be closed to others.
    let programs = try directory.make("programs")
    // A child of another test would inherit a file that this process has open for writing, and the copy could not be
    // executed until that child has closed it. Another process therefore writes the copies.
    let copy = try Programs.run(["cp", Programs.path(Programs.tool), Programs.path(Programs.probe), programs])
    try #require(copy.status == 0, "\(copy.text)")
    let (tool, probe) = (programs + "/" + Programs.tool, programs + "/" + Programs.probe)
    let point = try directory.make("point")
    let user = getuid() == 0 ? ["runuser", "-u", "nobody", "--"] : []
    if getuid() == 0 { #expect(try Programs.run(["chown", "-R", "nobody", directory.path]).status == 0) }
    let format = try Programs.run(user + [tool, "format", directory.path + "/volume"])
    try #require(format.status == 0, "\(format.text)")
    let server = try Started(user + [tool, "mount", directory.path + "/volume", point, "--unmount-timeout", "300"])
    let line = try #require(server.line(with: "mounted at"))
    let outcome = try Programs.run(user + [probe, point, "check", "unlinked"])
    #expect(outcome.text.contains("unlinked: done"), "\(outcome.text)")
    // The server itself: runuser passes no signal on to whom it runs.
    let process = try #require(line.split(separator: " ").last.flatMap { Int32($0) })
    switch end {
    case .unmounted:
      let unmount = try Programs.run(user + ["fusermount3", "-u", point])
      #expect(unmount.status == 0, "\(unmount.text)")
      // Without the unmount, the server would never end.
      if unmount.status != 0 { kill(process, SIGTERM) }
      #expect(server.readAll().contains("everything is durable"))
      #expect(server.wait() == 0)
    case .stopped:
      let holder = try Started(user + [probe, point, "check", "hold"])
      #expect(holder.line(with: "open") != nil)
      kill(process, SIGTERM)
      #expect(server.line(with: "busy") != nil)
      // The directory is free while the file is still open.
      let text = server.readAll()
      #expect(text.contains("everything is durable"), "\(text)")
      #expect(try FileManager.default.contentsOfDirectory(atPath: point) == [])
      holder.input.fileHandleForWriting.write(Data("x".utf8))
      let failed = holder.readAll()
      #expect(failed.contains("write: ENOTCONN") || failed.contains("write: ECONNABORTED"), "\(failed)")
    case .killed:
      kill(process, SIGKILL)
      _ = server.readAll()
      _ = server.wait()
      // The next start of the same user cleans up; then it is killed, too.
      let again = try Started(user + [tool, "mount", directory.path + "/volume", point])
      let second = try #require(again.line(with: "mounted at")?.split(separator: " ").last.flatMap { Int32($0) })
      kill(second, SIGKILL)
      _ = again.readAll()
      _ = again.wait()
      if getuid() == 0 {
        // The kernel does not tell root that nobody serves it any more.
        let error = failure { _ = try FUSEMounter().mount(try memory(), at: point, options: MountOptions()) }
        #expect(error?.code == .unusableDirectory)
        #expect(error?.detail.contains("`umount -l \(point)`") == true, "\(String(describing: error))")
        #expect(try Programs.run(["umount", "-l", point]).status == 0)
      }
      let next = try FUSEMounter().mount(try memory(), at: point, options: MountOptions())
      try next.unmount(timeoutMilliseconds: 60_000)
    }
  }
}
