#if API
  import BorealisAWSProtocol
  import BorealisService
  import BorealisSystem

  /// Records authentication failures, denied requests, and the requests outside the Data API that can change something.
  final class APIAudit: AWSAuditor {
    /// The limit on recorded authentication failures per second, without which any client could flood the audit trail.
    private static let refusalsMax = 20

    private let trail: AuditTrail
    private let refusals = Guarded<(second: UInt64, count: Int)>((0, 0))

    init(_ trail: AuditTrail) { self.trail = trail }

    func begin(_ call: AWSCall) async { await add("request", call) }
    func end(_ call: AWSCall, error: AWSError?) async {
      await add(error.map { $0.code == "InternalFailure" ? "failed" : "refused" } ?? "succeeded", call, error)
    }
    func refuse(_ caller: String, error: AWSError) async {
      let second = SystemClock.wallClock / 1_000_000_000
      let count = refusals.withLock { refusals in
        refusals = (second, refusals.second == second ? refusals.count + 1 : 1)
        return refusals.count
      }
      guard count <= Self.refusalsMax else { return trail.noteLoss("too many requests failed authentication") }
      let record = AuditRecord("refused", caller: caller, "authentication", error: error.code)
      await onThread { [trail] in trail.add(record) }
    }

    private func add(_ kind: String, _ call: AWSCall, _ error: AWSError? = nil) async {
      guard error?.isDenial == true || call.service != .dataAPI && !AWSOperation.onlyReads(call.name) else { return }
      // Statements and their parameters can contain data.
      let input: AWSValue =
        call.service == .dataAPI
        ? ["resourceArn": call.input["resourceArn"], "secretArn": call.input["secretArn"]] : call.input
      let text = "\(call.service.rawValue) \(call.name) in \(call.region) \(Self.describe(input))"
      // Only the error code is recorded, because the message may quote a secret value.
      let record = AuditRecord(kind, caller: call.caller, text, error: error?.code)
      await onThread { [trail] in trail.add(record) }
    }
    /// Describes an input without the members that can hold a secret.
    private static func describe(_ value: AWSValue) -> String {
      switch value {
      case .object(let members):
        let fields = members.sorted { $0.key < $1.key }.map { name, member in
          let isSecret = ["Password", "SecretString", "SecretBinary", "ParameterValue", "Url"].contains(
            where: name.hasSuffix)
          return "\(name)=\(isSecret && member.bool == nil ? "(not shown)" : describe(member))"
        }
        return "{\(fields.joined(separator: ", "))}"
      case .list(let items): return "[\(items.map(describe).joined(separator: ", "))]"
      default: return value.string ?? value.bool.map(String.init) ?? value.int.map(String.init) ?? "\(value)"
      }
    }
  }
#endif
