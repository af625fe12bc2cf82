import Foundation

/// Says something to people, on standard error.
///
/// `FileHandle.write(_:)` would end the process, and a cluster with it, when nobody reads any more (`2>&1 | tee log`)
/// or the disk with the log is full.
package func tell(_ text: String, terminator: String = "\n") {
  try? FileHandle.standardError.write(contentsOf: Data((text + terminator).utf8))
}
