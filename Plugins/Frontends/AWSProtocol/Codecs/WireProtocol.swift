#if API
  import Foundation
  import NIOHTTP1

  /// The AWS protocol in which a request and its response are encoded.
  enum WireProtocol: Equatable {
    case query, cbor, restJSON
    case json(version: String)

    /// Detects the protocol from the headers alone, so that an error can be encoded even if the body is never read.
    init(_ headers: HTTPHeaders) {
      let type = headers.first(name: "content-type") ?? ""
      if headers.contains(name: "smithy-protocol") {
        self = .cbor
      } else if headers.contains(name: "x-amz-target") {
        self = .json(version: type.hasPrefix("application/x-amz-json-1.0") ? "1.0" : "1.1")
      } else {
        self = type.hasPrefix("application/json") ? .restJSON : .query
      }
    }

    /// Returns the name of the operation that a request calls, and its input before any check against the model.
    ///
    /// The name is nil if `service` does not use this protocol, or if the method, path or target header is not valid
    /// for it.
    func parse(_ request: HTTPRequest, for service: AWSService) throws(InputError) -> (String?, AWSValue) {
      let (model, body, isPost) = (service.model, request.body, request.head.method == .POST)
      func name(in text: String?, after prefix: String) -> String? {
        text.flatMap { isPost && $0.hasPrefix(prefix) ? String($0.dropFirst(prefix.count)) : nil }
      }
      switch (self, service) {
      case (.query, .rds), (.query, .sts), (.query, .cloudWatch), (.query, .ec2), (.query, .iam):
        guard request.path == "/", isPost || request.head.method == .GET else { return (nil, .null) }
        var input = try QueryCodec.parse(Array(request.query.utf8) + [UInt8(ascii: "&")] + body)
        let action = input["Action"].string
        guard input["Version"] == .null || input["Version"].string == model.version else {
          throw InputError(.invalidValue, "The parameter 'Version' must be \(model.version).")
        }
        input["Action"] = .null
        input["Version"] = .null
        return (action, input)
      case (.json, .cloudWatch), (.json, .autoScaling), (.json, .secretsManager), (.json, .insights), (.json, .logs),
        (.json, .kms):
        let operation = name(in: request.head.headers.first(name: "x-amz-target"), after: model.targetPrefix + ".")
        return (operation, body.isEmpty ? [:] : try JSONCodec.parse(body))
      case (.cbor, .cloudWatch):
        let operation = name(in: request.path, after: "/service/\(model.targetPrefix)/operation/")
        return (operation, body.isEmpty ? [:] : try CBORCodec.parse(body))
      case (.restJSON, .dataAPI):
        let operation = model.operations.first { isPost && $0.value.path == request.path }?.key
        return (operation, body.isEmpty ? [:] : try JSONCodec.parse(body))
      default: return (nil, .null)
      }
    }

    /// Encodes an output, which `ServiceModel.output(_:as:)` must have validated against `shape`.
    func response(_ output: AWSValue, of operation: String, as shape: Shape, of service: AWSService) -> HTTPResponse {
      let (id, model) = (UUID().uuidString.lowercased(), service.model)
      guard self == .query else { return response(200, output, id: id) }
      var writer = XMLWriter()
      writer.element(operation + "Response", namespace: model.namespace) { writer in
        guard service != .ec2 else {
          writer.element("requestId", text: id)
          return writer.members(of: output, as: shape, in: model)
        }
        writer.element(operation + "Result", output, as: shape, in: model)
        writer.element("ResponseMetadata") { $0.element("RequestId", text: id) }
      }
      return response(200, Array(writer.text.utf8), id: id)
    }

    /// Encodes an error; its status is always below 500, because clients would repeat the request otherwise.
    func response(_ error: AWSError, of service: AWSService? = nil) -> HTTPResponse {
      let (id, known) = (UUID().uuidString.lowercased(), service?.model.errors[error.code])
      let wanted = error.status ?? known?.status ?? 400
      let status = (400..<500).contains(wanted) ? wanted : 400
      guard self == .query else {
        let type = known?.shape ?? error.code
        // Auto Scaling and Secrets Manager capitalize `Message`, and some clients depend on the spelling.
        let member = service == .autoScaling || service == .secretsManager ? "Message" : "message"
        var result = response(status, ["__type": .string(type), member: .string(error.message)] as AWSValue, id: id)
        if self == .restJSON { result.headers.add(name: "x-amzn-ErrorType", value: type) }
        if service == .cloudWatch { result.headers.add(name: "x-amzn-query-error", value: error.code + ";Sender") }
        return result
      }
      var writer = XMLWriter()
      func details(_ writer: inout XMLWriter) {
        writer.element("Error") { writer in
          writer.element("Type", text: "Sender")
          writer.element("Code", text: error.code)
          writer.element("Message", text: error.message)
        }
      }
      if service == .ec2 {
        writer.element("Response") { writer in
          writer.element("Errors", details)
          writer.element("RequestID", text: id)
        }
      } else {
        writer.element("ErrorResponse", namespace: service?.model.namespace ?? "") { writer in
          details(&writer)
          writer.element("RequestId", text: id)
        }
      }
      return response(status, Array(writer.text.utf8), id: id)
    }

    private func response(_ status: Int, _ document: AWSValue, id: String) -> HTTPResponse {
      var body: [UInt8] = []
      if self == .cbor { CBORCodec.write(document, to: &body) } else { JSONCodec.write(document, to: &body) }
      return response(status, body, id: id)
    }

    private func response(_ status: Int, _ body: [UInt8], id: String) -> HTTPResponse {
      let type =
        switch self {
        case .query: "text/xml"
        case .cbor: "application/cbor"
        case .restJSON: "application/json"
        case .json(let version): "application/x-amz-json-" + version
        }
      var headers: HTTPHeaders = ["Content-Type": type, "x-amzn-RequestId": id, "X-Content-Type-Options": "nosniff"]
      if self == .cbor { headers.add(name: "smithy-protocol", value: "rpc-v2-cbor") }
      return HTTPResponse(status: status, headers: headers, body: body)
    }
  }
#endif
