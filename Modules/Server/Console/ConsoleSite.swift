#if API
  import BorealisAWSProtocol
  import BorealisClusterDirectory
  import BorealisLifecycle
  import BorealisParsing
  import BorealisSystem
  import CBorealisConsole
  import Foundation

  /// Serves the files of the web console, and the calls that its pages make.
  package final class ConsoleSite: Sendable {
    package static let root = "/console/"
    private static let requestBytesMax = 1 << 20
    private static let policy =
      "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
      + "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
    private static let types = ["css": "text/css", "js": "text/javascript", "svg": "image/svg+xml"]
    private static let files: [String: [UInt8]] = Dictionary(
      uniqueKeysWithValues: UnsafeBufferPointer(start: borealis_console_files, count: borealis_console_file_count).map {
        (String(cString: $0.name), Array(UnsafeBufferPointer(start: $0.bytes, count: $0.count)))
      })

    private let backend: any ConsoleBackend
    /// The directory of the cluster or service, which stores the one-time links with which users log in (`LoginLink`).
    private let directory: String
    /// Whether the server uses TLS, which prevents DNS rebinding, so that the `Host` header need not be checked.
    private let isSecure: Bool
    private let sessions = Guarded(ConsoleSessions())

    /// Creates the console of an API service; `dispatcher` performs the actions that the console's users request.
    package init(_ service: LifecycleService, dispatcher: AWSDispatcher, isSecure: Bool) {
      (backend, directory) = (ServiceBackend(service: service, dispatcher: dispatcher), service.directory)
      self.isSecure = isSecure
    }
    /// Creates the console of the cluster in a directory.
    ///
    /// This console has no TLS, so it must be served on the loopback interface.
    package init(clusterIn directory: String) {
      (backend, self.directory, isSecure) = (DirectoryBackend(directory), directory, false)
    }

    /// Returns whether `request` is a login with a valid one-time `LoginLink` from `directory`, and invalidates that
    /// link.
    package static func redeemLink(of request: HTTPRequest, in directory: String) async -> Bool {
      guard request.path == root + "api/login", !request.isRead, request.isSameOrigin,
        let code = (try? JSONDecoder().decode(ConsoleRequest.self, from: Data(request.body)))?.code
      else { return false }
      return await onThread { LoginLink.redeem(code, in: directory) }
    }

    /// Answers a request.
    ///
    /// `hasRedeemedLink` means that the agent of a machine has forwarded the request, and has already verified and
    /// invalidated the login link in it.
    package func respond(to request: HTTPRequest, hasRedeemedLink: Bool = false) async -> HTTPResponse {
      var response = await route(request, hasRedeemedLink)
      response.add(headers: [
        "Content-Security-Policy": Self.policy, "Referrer-Policy": "no-referrer", "X-Frame-Options": "DENY",
        "Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin",
      ])
      return response
    }

    private func route(_ request: HTTPRequest, _ hasRedeemedLink: Bool) async -> HTTPResponse {
      guard isSecure || request.isForLoopback else { return .foreignHost }
      guard request.isSameOrigin else {
        return .text(403, "Requests from web pages of another origin are not allowed.")
      }
      guard request.path.hasPrefix(Self.root) else { return .text(404, "The console is at \(Self.root).") }
      let name = String(request.path.dropFirst(Self.root.count))
      if request.isRead {
        guard let file = Self.files[name] else { return .text(404, "The console has no such file.") }
        let type = name.split(separator: ".").last.flatMap { Self.types[String($0)] } ?? "text/html"
        return HTTPResponse(200, type: type + "; charset=utf-8", body: file)
      }
      guard name == "api/login" || sessions.withLock({ $0.use(request.bearerToken) }) else {
        return .text(401, "This tab is not logged in.")
      }
      guard request.body.count <= Self.requestBytesMax,
        let input = try? JSONDecoder().decode(ConsoleRequest.self, from: Data(request.body))
      else { return .text(400, "The request must be a JSON object of at most 1 MiB with valid members.") }
      do {
        if name == "api/login", !hasRedeemedLink, await !Self.redeemLink(of: request, in: directory) {
          throw ControlError("This link has been used or has expired.")
        }
        guard let output = try await call(name, input, token: request.bearerToken) else {
          return .text(404, "The console has no such call.")
        }
        return HTTPResponse(200, type: "application/json", body: Array(try JSONText.checked(output).utf8))
      } catch { return .text(400, (error as? AWSError)?.message ?? "\(error)") }
    }

    private func call(_ name: String, _ input: ConsoleRequest, token: String?) async throws -> JSON? {
      switch name {
      case "api/login": return ["token": sessions.withLock { $0.begin() }]
      case "api/logout":
        sessions.withLock { $0.end(token) }
        return [:]
      case "api/clusters":
        let rows = await onThread { [backend] in backend.clusters }.concurrentMap { await $0.summary() }
        let service = backend as? ServiceBackend
        return [
          "clusters": rows, "isService": service != nil, "snapshots": service?.snapshots,
          "fleet": service?.service.status,
        ]
      case "api/engines": return ["engines": await onThread { [backend] in backend.engines }]
      case "api/action" where input.action?.needsCluster == false: return try await perform(input, on: nil)
      default: break
      }
      guard let cluster = await onThread({ [backend] in backend.clusters }).first(where: { $0.id == input.cluster })
      else {
        throw ControlError("This cluster does not exist, or has been deleted.")
      }
      if name != "api/cluster", name != "api/action" { await onThread { cluster.fetchFiles(.seconds(1)) } }
      switch name {
      case "api/cluster": return await cluster.overview()
      case "api/system": return await cluster.system()
      case "api/action": return try await perform(input, on: cluster)
      case "api/query": return try await ConsoleQuery(input, on: cluster).run()
      default: return try await onThread(throwing: { [backend] in try cluster.report(name, input, backend) })
      }
    }

    /// Returns the commands of an action, and runs them unless the request is only a preview.
    private func perform(_ input: ConsoleRequest, on cluster: MonitoredCluster?) async throws -> JSON {
      guard let action = input.action else { throw ControlError("The request names no action.") }
      let steps = try await onThread(throwing: { [backend] in
        if let cluster { return try backend.steps(of: action, input, on: cluster) }
        guard action != .create else { return try backend.creation(input) }
        guard let service = backend as? ServiceBackend else { throw ControlError("Only a service lists snapshots.") }
        return try service.steps(of: action, onSnapshot: input)
      })
      var output: [String] = []
      if input.isPreview != true {
        guard !action.isDestructive || input.confirmation == cluster?.name ?? input.snapshot else {
          throw ControlError("Nothing was changed, because the name was not confirmed.")
        }
        for (index, step) in steps.enumerated() {
          do { output.append(try await step.run()) } catch  where index > 0 {
            let reason = (error as? AWSError)?.message ?? "\(error)"
            throw ControlError(
              "Command \(index + 1) of \(steps.count) has failed, after the ones before it succeeded: \(reason)")
          }
        }
      }
      return ["commands": steps.map(\.command), "isDestructive": action.isDestructive, "output": output]
    }
  }
#endif
