import BorealisComputeEngine
import BorealisCore
import CBorealisPQ
import BorealisSystem

/// A blocking libpq connection attempt, which has a deadline and can be aborted from another thread.
struct PQOpening {
  /// The instance's name, for errors.
  let instance: String?
  /// Aborts the attempt.
  let cutter: PQSession.Cutter
  /// The deadline for the attempt, including all fallbacks.
  let deadline: Instant

  /// Connects to the target, and tries its fallback databases and roles after a refusal.
  ///
  /// - Throws: `.unavailable` if the server is unreachable or not ready; otherwise libpq's own error, or the server's
  ///   error with its SQLSTATE.
  func open(_ target: ConnectionTarget) throws(SQLError) -> OpaquePointer {
    var target = target
    while true {
      do throws(SQLError) {
        let connection: OpaquePointer = try connect(target)
        // The source can give the former name of its superuser to an ordinary role.
        guard target.finder != nil, PQparameterStatus(connection, "is_superuser").map({ String(cString: $0) }) != "on"
        else { return connection }
        cutter.forget()
        PQfinish(connection)
      } catch {
        if target.useNextFallback(after: error) { continue }
        guard target.finder != nil, error.isAnswer, error.code != .tooManyConnections else { throw error }
      }
      guard let login = try target.finder?.find(for: target, until: deadline) else { continue }
      (target.user, target.finder) = (login.user, nil)
      if !target.keepsDatabase { target.database = login.database }
    }
  }
  private func connect(_ target: ConnectionTarget) throws(SQLError) -> OpaquePointer {
    let now = SystemClock.now
    let milliseconds = (deadline.nanoseconds - min(now.nanoseconds, deadline.nanoseconds)) / 1_000_000
    let settings = target.settings(timeoutMilliseconds: milliseconds)
    let names = settings.map { strdup($0.0) }
    let values = settings.map { strdup($0.1) }
    defer { for text in names + values { free(text) } }
    let begun = (names.map { UnsafePointer($0) } + [nil]).withUnsafeBufferPointer { names in
      (values.map { UnsafePointer($0) } + [nil]).withUnsafeBufferPointer { values in
        PQconnectStartParams(names.baseAddress, values.baseAddress, 0)
      }
    }
    guard let begun else { throw SQLError(.engine, "out of memory while creating a connection", instance: instance) }
    // A server can send a notice during the login, which libpq would print.
    PQsetNoticeProcessor(begun, { _, _ in }, nil)
    // libpq includes the SQLSTATE of a connection error only in verbose mode.
    PQsetErrorVerbosity(begun, PQERRORS_VERBOSE)
    guard finish(begun) else {
      let error = failure(begun, target)
      cutter.forget()
      PQfinish(begun)
      throw error
    }
    PQsetErrorVerbosity(begun, PQERRORS_DEFAULT)
    return begun
  }
  private func finish(_ connection: OpaquePointer) -> Bool {
    var wants = PGRES_POLLING_WRITING
    while PQstatus(connection) != CONNECTION_BAD {
      let socket = PQsocket(connection)
      // The cutter, which aborts the attempt through the socket, is given the socket in every iteration, because libpq
      // opens a new socket, possibly with the same descriptor number, for each address of a host.
      cutter.follow(socket)
      let now = SystemClock.now
      guard now < deadline else { return false }
      var poller = pollfd(fd: socket, events: Int16(wants == PGRES_POLLING_READING ? POLLIN : POLLOUT), revents: 0)
      let milliseconds = Int32(clamping: (deadline.nanoseconds - now.nanoseconds) / 1_000_000 + 1)
      if poll(&poller, 1, milliseconds) == 0 { return false }
      wants = PQconnectPoll(connection)
      if wants == PGRES_POLLING_OK { return true }
      if wants == PGRES_POLLING_FAILED { return false }
    }
    return false
  }
  private func failure(_ connection: OpaquePointer, _ target: ConnectionTarget) -> SQLError {
    let text = PQSession.trimmed(PQerrorMessage(connection))
    if let refusal = Refusal(text) {
      return SQLError(
        refusal.code, refusal.message, engineCode: SQLState.engineCode(refusal.state), instance: instance)
    }
    let message = text.isEmpty ? "the connection to \(target.host):\(target.port) timed out" : text
    // libpq itself can reject a server that has responded, for example because of its certificate. A retry would not
    // help, so such an error is not reported as `.unavailable`. Only the text after "failed:" is searched, because the
    // socket path before it can contain any word.
    let reason = text.firstRange(of: " failed: ").map { text[$0.upperBound...] } ?? text[...]
    let isOurs =
      PQconnectionNeedsPassword(connection) == 1
      || ["password", "certificate", "does not support"].contains { reason.contains($0) }
    return SQLError(isOurs ? .engine : .unavailable, message, instance: instance)
  }
}

/// A server's refusal of a connection, parsed from libpq's verbose error message.
///
/// An example is `connection to server on socket "…" failed: FATAL:  3D000: database "x" does not exist`, followed by
/// the line `LOCATION:  InitPostgres, postinit.c:885`.
struct Refusal: Hashable {
  /// The SQLSTATE.
  let state: String
  /// The message without the SQLSTATE and the source location.
  let message: String

  init?(_ text: String) {
    var lines = text.split(separator: "\n").filter { !$0.hasPrefix("LOCATION:  ") }.map(String.init)
    for i in lines.indices {
      let parts = lines[i].split(separator: ":  ", maxSplits: 1)
      guard parts.count == 2 else { continue }
      let (code, rest) = (parts[1].prefix(5), parts[1].dropFirst(5))
      guard code.utf8.count == 5, code.utf8.allSatisfy({ (48...57).contains($0) || (65...90).contains($0) }),
        rest.hasPrefix(": ")
      else { continue }
      state = String(code)
      lines[i] = parts[0] + ":  " + rest.dropFirst(2)
      message = lines.joined(separator: "\n")
      return
    }
    return nil
  }
  /// The error code for the client.
  var code: SQLError.Code {
    switch state {
    case "53300": .tooManyConnections
    // The server is starting, shutting down or short of resources, so a later attempt may succeed.
    case "57P01", "57P02", "57P03", "53000", "53100", "53200": .unavailable
    // An I/O error means that the server has lost its volume and will be replaced.
    case _ where state.hasPrefix("58"): .unavailable
    // The server has also lost its volume if its FUSE mount was aborted, which PostgreSQL reports as an internal error.
    case "XX000" where Refusal.endedMount.contains { message.contains($0) }: .unavailable
    default: .engine
    }
  }
  /// The messages for `ENOTCONN` and `ECONNABORTED` in the C locale, which the servers always use.
  private static let endedMount = ["Transport endpoint is not connected", "Software caused connection abort"]
}
