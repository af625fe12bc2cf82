import Foundation

/// Writes a message to standard error.
///
/// Errors are ignored, because a closed pipe or a full disk must not end the cluster's process.
package func printToStderr(_ text: String, terminator: String = "\n") {
  try? FileHandle.standardError.write(contentsOf: Data((text + terminator).utf8))
}
