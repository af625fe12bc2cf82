import BorealisClusterDirectory
import Foundation
import BorealisSystem

/// Explains why the cluster in a directory does not answer.
enum ClusterAbsence {
  /// Returns the error for a failed connection to the control socket of a directory.
  static func error(_ directory: String, _ failure: ControlError) -> ControlError {
    let part: ServicePart? = ServicePart(of: directory)
    var status = stat()
    guard stat(directory, &status) == 0 else {
      let code = errno
      switch code {
      case ENOENT where part == .standIn: return ControlError(ServicePart.standIn.explanation(for: directory))
      case ENOENT: return ControlError("the directory \(directory) does not exist; check the path")
      case ENOTDIR: return ControlError("\(directory) is below a file, not a directory; check the path")
      default: return ControlError("\(directory) cannot be accessed: \(String(cString: strerror(code)))")
      }
    }
    guard status.st_mode & S_IFMT == S_IFDIR else {
      return ControlError("\(directory) is not a directory; specify the directory of the cluster")
    }
    let (user, own) = (status.st_uid, geteuid())
    if failure.systemCode == EACCES || own != 0 && own != user {
      let owner = name(ofUser: user)
      return ControlError(
        user == own
          ? "\(directory) is not accessible to its owner: \(String(cString: strerror(failure.systemCode)))"
          : "\(directory) belongs to user \(owner), so only \(owner) can inspect or change a cluster in it")
    }
    if part == .standIn { return ControlError(ServicePart.standIn.explanation(for: directory), .notRunning) }
    let state = ClusterLease.state(of: directory)
    // The directory's lock is checked before `cluster.json`, because a new cluster takes the lock before it writes that
    // file.
    if case .held(let process) = state {
      let who = process > 0 ? "process \(process)" : ProcessTable.holder(ofLock: ClusterLease.path(in: directory))
      return ControlError(
        "the cluster in \(directory) is being started or stopped by \(who ?? "another process"); try again in a moment",
        .changing)
    }
    guard access(ClusterFile.path(in: directory), F_OK) == 0 else {
      return ControlError("\(directory) holds no cluster; check the path")
    }
    if let part {
      return ControlError(
        "the cluster does not run; \(part.explanation(for: directory))", state == .none ? .notRunning : .killed)
    }
    let word = ShellWord.quoted(directory)
    let start = "`borealis \((try? ClusterFile.load(from: directory))?.host == nil ? "up" : "host") \(word)` starts it"
    switch state {
    case .none, .held: return ControlError("the cluster in \(directory) does not run; \(start)", .notRunning)
    case .left(let process):
      return ControlError(
        "the cluster in \(directory) does not run any more: its process \(process) was killed. \(start) again, with all "
          + "acknowledged commits; `borealis down \(word)` cleans up after it", .killed)
    }
  }

  /// Returns advice for a cluster whose process does not answer.
  static func timeoutError(_ directory: String, process: Int32?, seconds: Int) -> ControlError {
    guard let process else {
      return ControlError("the process that runs the cluster in \(directory) has not answered for \(seconds) s")
    }
    let isStopped = ProcessTable.state(of: process).map { "Tt".contains($0) } ?? false
    return ControlError(
      "process \(process), which runs the cluster in \(directory), does not answer (\(seconds) s): "
        + (isStopped
          ? "it is suspended, and `kill -CONT \(process)` resumes it"
          : "its disk hangs, or the machine is overloaded. `kill -9 \(process)` ends it; acknowledged commits are safe")
    )
  }

  private static func name(ofUser user: uid_t) -> String {
    guard let entry = getpwuid(user) else { return "\(user)" }
    return String(cString: entry.pointee.pw_name)
  }
}

/// Information about other processes, from `/proc`.
package enum ProcessTable {
  /// Returns the letter of a process's state, such as `T` for a stopped one, or nil if it is unknown.
  static func state(of process: Int32) -> Character? {
    let text = try? String(contentsOfFile: "/proc/\(process)/stat", encoding: .utf8)
    // The file has the form "4711 (name) S …", and the name may contain parentheses.
    return text?.split(separator: ")").last?.first { $0 != " " }
  }
  /// Describes the holder of a file lock, as in "process 4711 (borealis sql …)", or returns nil if it is unknown.
  package static func holder(ofLock path: String) -> String? {
    var status = stat()
    guard stat(path, &status) == 0, let locks = try? String(contentsOfFile: "/proc/locks", encoding: .utf8) else {
      return nil
    }
    for line in locks.split(separator: "\n") {
      // A holder's line has the form "1: FLOCK ADVISORY WRITE 4711 08:01:1234567 0 EOF". The line of a waiting process
      // has "->" before "FLOCK", and so does not match.
      let parts = line.split(separator: " ")
      guard parts.count >= 6, parts[1] == "FLOCK", parts[5].hasSuffix(":\(status.st_ino)"),
        let process = Int32(parts[4]),
        process > 0
      else { continue }
      let command = (try? String(contentsOfFile: "/proc/\(process)/cmdline", encoding: .utf8)) ?? ""
      var words = command.split(separator: "\0").prefix(2).map(String.init)
      if let first = words.first { words[0] = URL(fileURLWithPath: first).lastPathComponent }
      return "process \(process)" + (words.isEmpty ? "" : " (\(words.joined(separator: " ")))")
    }
    return nil
  }
}
