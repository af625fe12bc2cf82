import Borealis
import BorealisParsing
import Foundation
import BorealisClusterDirectory

// Converts between `ManagementRequest` and the command names and string arguments of the control socket. The names and
// arguments must not change, because the client and the cluster may run different releases.

extension ControlRequest {
  /// Encodes a management request.
  package init(_ request: ManagementRequest) {
    func line(_ command: String, _ arguments: [String: String?]) -> ControlRequest {
      ControlRequest(command, arguments.compactMapValues { $0 })
    }
    func endpoint(_ action: String, _ name: String, _ rule: ManagementRequest.EndpointRule, _ port: UInt16?) -> Self {
      line(
        "endpoint",
        [
          "action": action, "name": name, "type": rule.kind?.rawValue, "port": port?.description,
          "static-members": rule.staticMembers?.joined(separator: ","),
          "excluded-members": rule.excludedMembers?.joined(separator: ","),
        ])
    }
    switch request {
    case .status: self.init("status")
    case .addReader(let name, let size, let tier, let zone):
      self = line("add-reader", ["name": name, "class": size, "tier": tier?.description, "zone": zone])
    case .removeInstance(let name): self.init("remove", ["instance": name])
    case .modifyInstance(let name, let size, let tier):
      self = line("modify", ["instance": name, "class": size, "tier": tier?.description])
    case .failover(let target): self = line("failover", ["instance": target])
    case .addEndpoint(let name, let rule, let port): self = endpoint("add", name, rule, port)
    case .modifyEndpoint(let name, let rule): self = endpoint("modify", name, rule, nil)
    case .removeEndpoint(let name): self = endpoint("remove", name, .init(), nil)
    case .fault(let fault, let target): self = line("chaos", ["fault": fault.rawValue, "target": target])
    case .stop: self.init("stop")
    case .saveUsage, .archive, .backtrack, .global:
      // These requests have no command name of their own, and are sent as JSON.
      self.init("request", ["json": JSONText.encode(request)])
    }
  }

  /// Decodes the management request.
  func management() throws(ControlError) -> ManagementRequest {
    switch command {
    case "status": return .status
    case "add-reader":
      return .addReader(name: arguments["name"], size: arguments["class"], tier: try tier(), zone: arguments["zone"])
    case "remove": return .removeInstance(try required("instance"))
    case "modify": return .modifyInstance(try required("instance"), size: arguments["class"], tier: try tier())
    case "failover": return .failover(to: arguments["instance"])
    case "endpoint": return try endpoint(try required("name"))
    case "chaos":
      let name = try required("fault")
      guard let fault = ManagementRequest.Fault(rawValue: name) else {
        let known = ManagementRequest.Fault.allCases.map(\.rawValue).joined(separator: ", ")
        throw ControlError("'\(name)' is not a known fault; the faults are \(known)")
      }
      return .fault(fault, target: arguments["target"])
    case "stop": return .stop
    case "request":
      guard let request = try? JSONDecoder().decode(ManagementRequest.self, from: Data(try required("json").utf8))
      else {
        throw ControlError(
          "this cluster does not support that request; check that the tool and the cluster run the same release")
      }
      return request
    default:
      throw ControlError(
        "this cluster does not support the request '\(command)'; check that the tool and the cluster run the same release"
      )
    }
  }
  func required(_ name: String) throws(ControlError) -> String {
    guard let value = arguments[name] else { throw ControlError("the request lacks the argument '\(name)'") }
    return value
  }

  private func tier() throws(ControlError) -> Int? {
    guard let text = arguments["tier"] else { return nil }
    guard let value = Int(text) else { throw ControlError("'\(text)' is not a valid tier; use a number from 0 to 15") }
    return value
  }
  private func endpoint(_ name: String) throws(ControlError) -> ManagementRequest {
    let rule = try ManagementRequest.EndpointRule(
      type: arguments["type"], staticMembers: arguments["static-members"],
      excludedMembers: arguments["excluded-members"])
    switch arguments["action"] {
    case "add":
      guard let text = arguments["port"] else { return .addEndpoint(name, rule, port: nil) }
      guard let port = UInt16(text) else { throw ControlError("'\(text)' is not a valid port; use 1 to 65535") }
      return .addEndpoint(name, rule, port: port)
    case "modify": return .modifyEndpoint(name, rule)
    case "remove": return .removeEndpoint(name)
    case let other:
      throw ControlError("'\(other ?? "")' is not an endpoint action; use add, modify or remove")
    }
  }
}

extension ManagementRequest.EndpointRule {
  /// Parses an endpoint rule from `any` or `reader` and comma-separated names.
  public init(type: String?, staticMembers: String?, excludedMembers: String?) throws(ControlError) {
    func names(_ list: String) -> [String] { list.split(separator: ",").map { String($0.drop { $0 == " " }) } }
    self.init(
      kind: type.flatMap { CustomEndpoint.Kind(rawValue: $0) }, staticMembers: staticMembers.map(names),
      excludedMembers: excludedMembers.map(names))
    if let type, kind == nil { throw ControlError("'\(type)' is not a custom endpoint type; use any or reader") }
  }
}
