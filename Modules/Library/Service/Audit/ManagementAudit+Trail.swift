import Borealis
import BorealisClusterDirectory
import BorealisSystem

extension ManagementAudit {
  /// The operations that are not audited: those that only read, and the internal steps of audited operations.
  private static let unrecorded: Set = [
    ManagementOperation.listOperations.name, "availability-record", "current-metrics", "cluster-events", "host-events",
    ScrubOperation.progressName,
    ManagedOperation.eventsName, SecurityOperation.checkKeyName, SecurityOperation.copySecretsName,
    SecurityOperation.followKeyName, ProxyOperation.holdName, ProxyOperation.confirmLoginName,
    ProxyOperation.cancelName, SecurityOperation.confirmAccessName, SecurityOperation.keepLoginsName,
  ]

  /// Creates an audit that writes each modifying request and its outcome to `trail`.
  init(recordingIn trail: AuditTrail) {
    self.init()
    let lastDetachment = Guarded<String?>(nil)
    begin = { subject, caller in
      guard let text = Self.text(of: subject) else { return nil }
      // `borealis detach` polls for progress by repeating its request. A detach request is therefore not recorded if
      // the previous detach request came from the same caller.
      if text == CloneDetachment.operation.name, lastDetachment.withLock({ exchange(&$0, with: caller) }) == caller {
        return nil
      }
      await onThread { trail.add(AuditRecord("request", caller: caller, text)) }
      return { error in
        if error != nil, text == CloneDetachment.operation.name { lastDetachment.withLock { $0 = nil } }
        let kind = error.map { $0.code == .failed ? "failed" : "refused" } ?? "succeeded"
        await onThread { trail.add(AuditRecord(kind, caller: caller, text, error: error.map { "\($0)" })) }
      }
    }
  }
  /// Describes a request without passwords, or returns nil if it is not recorded.
  static func text(of subject: Subject) -> String? {
    switch subject {
    case .request(.status), .request(.saveUsage), .request(.archive), .request(.global(.status)): return nil
    case .request(let request): return StoredJSON.encode(request)
    case .operation(let operation):
      guard !unrecorded.contains(operation.name), operation.name != "parameters" || !operation.arguments.isEmpty else {
        return nil
      }
      let arguments = operation.arguments.sorted { $0.key < $1.key }.map { argument in
        // The argument `key` is only the name of an encryption key, so it is no secret.
        let isSecret = argument.key != "key" && BackupDefinition.mayHoldCredentials(argument)
        return " \(argument.key)=\(isSecret ? "(not shown)" : argument.value)"
      }
      return operation.name + arguments.joined()
    }
  }
}

// Extracts audit records from the lines that pgaudit writes to the server's log.
extension PostgreSQLAdapter {
  func makeAuditFilter() -> @Sendable (InstanceIdentifier, String) -> AuditRecord? {
    // The lines of pgaudit name no user, so they are joined with the connection lines by their process IDs.
    let sessions = Guarded<[String: String]>([:])
    let continued = Guarded<[InstanceIdentifier: String]>([:])
    return { instance, line in
      // A line that begins with a tab continues the previous message, and is recorded if that message was recorded.
      guard !line.hasPrefix("\t") else {
        return continued.withLock { $0[instance] }.map { AuditRecord("sql", caller: $0, line) }
      }
      var caller: String?
      defer { continued.withLock { [caller] in $0[instance] = caller } }
      // The severity, such as LOG, precedes the line's first colon that is followed by two spaces. Only that colon
      // counts, so that a user cannot forge an audit line by putting its text into a statement that is logged.
      guard let gap = line.firstRange(of: ":  "), line[..<gap.lowerBound].hasSuffix(" LOG") else { return nil }
      let (message, process) = (line[gap.upperBound...], "\(instance) " + line.drop { $0 != "[" }.prefix { $0 != " " })
      if message.hasPrefix("connection authorized: ") {
        let login = message.dropFirst(23).split(separator: " ").prefix(2).joined(separator: " ")
        sessions.withLock { sessions in
          if sessions.count >= 100_000 { sessions.removeAll() }
          sessions[process] = login
        }
      }
      guard message.hasPrefix("AUDIT: ") else { return nil }
      caller = [sessions.withLock { $0[process] }, "on \(process)"].compactMap(\.self).joined(separator: " ")
      return AuditRecord("sql", caller: caller ?? "", String(message.dropFirst(7)))
    }
  }
}

#if MySQL
  extension MySQLAdapter {
    func makeAuditFilter() -> @Sendable (InstanceIdentifier, String) -> AuditRecord? {
      { instance, line in
        // MariaDB's audit lines have the time, server, user, client, connection ID and query ID, and then the event.
        guard line.utf8.count > 18, line.utf8.prefix(8).allSatisfy({ (48...57).contains($0) }),
          case let fields = line.split(separator: ",", maxSplits: 6, omittingEmptySubsequences: false),
          fields.count == 7
        else { return nil }
        return AuditRecord("sql", caller: "user=\(fields[2]) from \(fields[3]) on \(instance)", String(fields[6]))
      }
    }
  }
#endif
