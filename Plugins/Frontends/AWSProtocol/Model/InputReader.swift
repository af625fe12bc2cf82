#if API
  import Foundation

  /// The reason why a request's input is refused.
  struct InputError: Error, Equatable {
    enum Kind { case malformed, invalidValue, missing, unsupported }

    /// The greatest nesting depth of any input.
    static let depthMax = 32
    /// The greatest length of a member's name or a map's key, in bytes.
    static let keyBytesMax = 1024

    let kind: Kind
    let message: String

    init(_ kind: Kind, _ message: String) { (self.kind, self.message) = (kind, message) }

    /// Returns the beginning of a client's text, for use in a message.
    static func excerpt(_ text: some StringProtocol) -> String {
      "'" + String(String.UnicodeScalarView(text.unicodeScalars.prefix(100))) + "'"
    }
  }

  /// Checks a parsed request against a shape of AWS's service model, and converts its values to the model's types.
  ///
  /// Error messages name members but never repeat their values, which may be passwords.
  struct InputReader {
    private let model: ServiceModel
    /// Whether the request uses AWS's Query protocol, in which scalars are text and list elements are numbered members.
    private let isQuery: Bool
    private let allowsNonFinite: Bool
    private var path: [String] = []

    static func read(_ document: AWSValue, as shape: Shape, of service: AWSService, isQuery: Bool) throws(InputError)
      -> AWSValue
    {
      var reader = InputReader(model: service.model, isQuery: isQuery, allowsNonFinite: service == .dataAPI)
      return try reader.read(document, as: shape)
    }
    private init(model: ServiceModel, isQuery: Bool, allowsNonFinite: Bool) {
      (self.model, self.isQuery, self.allowsNonFinite) = (model, isQuery, allowsNonFinite)
    }

    private mutating func read(_ value: AWSValue, as shape: Shape, at name: String) throws(InputError) -> AWSValue {
      path.append(name)
      defer { path.removeLast() }
      return try read(value, as: shape)
    }

    private mutating func read(_ value: AWSValue, as shape: Shape) throws(InputError) -> AWSValue {
      switch model.aggregate(shape) {
      case nil: return try scalar(value, as: shape)
      case .structure(let structure): return try read(value, as: structure)
      case .list(let shape, let element):
        var result: [AWSValue] = []
        for item in try elements(of: value, named: element) {
          result.append(try read(item, as: shape, at: String(result.count + 1)))
        }
        return .list(result)
      case .map(let shape):
        guard let entries = value.object else { throw mismatch("a map") }
        var result: [String: AWSValue] = [:]
        for (key, item) in entries { result[key] = try read(item, as: shape, at: key) }
        return .object(result)
      }
    }

    private mutating func read(_ value: AWSValue, as structure: ServiceModel.Structure) throws(InputError) -> AWSValue {
      guard let members = isQuery && value == "" ? [:] : value.object else { throw mismatch("a structure") }
      var result: [String: AWSValue] = [:]
      for (name, member) in members where member != .null {
        guard let shape = structure.members[name] else {
          throw InputError(.invalidValue, "The parameter \(place(name)) is unknown. Check its spelling, or omit it.")
        }
        result[name] = try read(member, as: shape, at: name)
      }
      if let name = structure.required.first(where: { result[$0] == nil }) {
        throw InputError(.missing, "The parameter \(place(name)) is required.")
      }
      guard !structure.isUnion || result.count == 1 else { throw mismatch("a structure with exactly one member") }
      return .object(result)
    }

    private func elements(of value: AWSValue, named element: String) throws(InputError) -> [AWSValue] {
      if let list = value.list { return list }
      guard isQuery else { throw mismatch("a list") }
      if value == "" { return [] }
      let named = value.object?.count == 1 ? (value[element].object ?? value["member"].object) : nil
      let numbered = element.isEmpty ? value.object : named
      let items = numbered.map { items in (0..<items.count).compactMap { items[String($0 + 1)] } }
      guard let items, items.count == numbered?.count else {
        throw mismatch("a list whose elements are named \(element).1, \(element).2 and so on, without gaps")
      }
      return items
    }

    private func scalar(_ value: AWSValue, as shape: Shape) throws(InputError) -> AWSValue {
      let text = isQuery ? value.string : nil
      switch shape {
      case .string, .aggregate:
        guard value.string != nil else { throw mismatch("a string") }
        return value
      case .bool:
        guard let flag = value.bool ?? text.flatMap({ Bool($0.lowercased()) }) else { throw mismatch("true or false") }
        return .bool(flag)
      case .integer, .long:
        let number = value.int ?? value.double.flatMap { Int(exactly: $0) } ?? text.flatMap { Int($0) }
        guard let number, shape == .long || Int32(exactly: number) != nil else {
          throw mismatch("an integer of at most \(shape == .long ? 64 : 32) bits")
        }
        return AWSValue(number)
      case .double:
        let special = value.string.flatMap { ["NaN": Double.nan, "Infinity": .infinity, "-Infinity": -.infinity][$0] }
        guard let number = value.double ?? special ?? text.flatMap({ Double($0) }), number.isFinite || allowsNonFinite
        else { throw mismatch("a finite number") }
        return .double(number)
      case .timestamp:
        var seconds = value.double ?? value.string.flatMap { WireTime.seconds(iso8601: $0) }
        if case .timestamp(let given) = value { seconds = given }
        guard let seconds, WireTime.range.contains(seconds) else {
          throw mismatch("a time such as 2026-01-31T12:00:00Z")
        }
        return .timestamp(seconds)
      case .blob:
        guard let bytes = value.blob ?? value.string.flatMap({ Data(base64Encoded: $0) }).map({ [UInt8]($0) }) else {
          throw mismatch("binary data in Base64")
        }
        return .blob(bytes)
      }
    }

    private func place(_ names: String...) -> String { InputError.excerpt((path + names).joined(separator: ".")) }
    private func mismatch(_ expected: String) -> InputError {
      InputError(.invalidValue, (path.isEmpty ? "The input" : "The parameter \(place())") + " must be \(expected).")
    }
  }
#endif
