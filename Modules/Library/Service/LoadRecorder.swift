import Borealis
import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// Appends the load of a cluster to a CSV file, the *trace*, with one line for each instance and second.
struct LoadRecorder: Sendable {
  private let path: String
  private let file: FileHandle

  /// Creates the trace or continues an existing one, and refuses any other file.
  init(_ path: String) throws(ControlError) {
    self.path = path
    let descriptor = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0o666)
    guard descriptor >= 0 else { throw ControlError("--record-load: cannot write \(path): \(Files.reason())") }
    file = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
    let header = Data(LoadTrace.header.utf8)
    let found = Files.bytes(of: path, bytesMax: header.count)
    guard found.isEmpty || found.starts(with: header) else {
      throw ControlError(
        "--record-load: \(path) already exists and is not a load trace; specify another file")
    }
    do { if found.isEmpty { try file.write(contentsOf: header) } else { try dropUnfinishedLine() } } catch {
      throw ControlError("--record-load: cannot write \(path): \(error.localizedDescription)")
    }
  }
  /// Removes an incomplete last line, which a full disk or a power loss may have left.
  private func dropUnfinishedLine() throws {
    let end = try file.seekToEnd()
    try file.seek(toOffset: end - min(end, 4096))
    let rest = (try file.readToEnd() ?? Data()).reversed().prefix { $0 != 10 }.count
    if rest > 0 { try file.truncate(atOffset: end - UInt64(rest)) }
  }

  /// Writes until the cluster stops or a write fails.
  func record(_ loads: AsyncStream<LoadTrace.Moment>) async {
    for await moment in loads {
      do { try await onThread(throwing: { () throws in try file.write(contentsOf: Data(moment.text.utf8)) }) } catch {
        // The failed write may have left an incomplete line. If removing it fails too, the next start removes it.
        await onThread { try? dropUnfinishedLine() }
        return LineWriter.errors.add(
          "warning: stopped recording the load in \(path): \(error.localizedDescription)")
      }
    }
  }
}
