#if API
  /// The input or output of an operation, independent of the protocol that carries it.
  ///
  /// The initializers turn nil into `.null`, which encoders omit from a structure.
  package enum AWSValue: Equatable, Sendable, Codable {
    case null
    case bool(Bool)
    case integer(Int64)
    case double(Double)
    case string(String)
    case blob([UInt8])
    /// Seconds since the Unix epoch.
    case timestamp(Double)
    case list([AWSValue])
    /// A structure or a union, keyed by the member names of AWS's service model, or a map.
    case object([String: AWSValue])

    package init(_ value: String?) { self = value.map(Self.string) ?? .null }
    package init(_ value: Bool?) { self = value.map(Self.bool) ?? .null }
    package init(_ value: Int?) { self = value.map { .integer(Int64($0)) } ?? .null }
    package init(_ value: Double?) { self = value.map(Self.double) ?? .null }
    package init(_ values: [String]?) { self = values.map { .list($0.map(Self.string)) } ?? .null }
    package init(nanoseconds: UInt64?) { self = nanoseconds.map { .timestamp(Double($0) / 1e9) } ?? .null }

    /// The member of a structure, or `.null` if it is absent.
    ///
    /// Setting a member of a value that is not an `.object`, such as `.null`, replaces the value with a structure.
    package subscript(member: String) -> AWSValue {
      get { object?[member] ?? .null }
      set {
        var members = object ?? [:]
        members[member] = newValue == .null ? nil : newValue
        self = .object(members)
      }
    }
    package var string: String? { if case .string(let value) = self { value } else { nil } }
    package var bool: Bool? { if case .bool(let value) = self { value } else { nil } }
    package var int: Int? { if case .integer(let value) = self { Int(value) } else { nil } }
    package var double: Double? { if case .double(let value) = self { value } else { int.map(Double.init) } }
    package var blob: [UInt8]? { if case .blob(let value) = self { value } else { nil } }
    package var list: [AWSValue]? { if case .list(let value) = self { value } else { nil } }
    package var strings: [String]? { list?.compactMap(\.string) }
    package var object: [String: AWSValue]? { if case .object(let value) = self { value } else { nil } }
    /// The value as JSON text.
    package var json: String { JSONCodec.text(of: self) }
    /// A timestamp in nanoseconds since the Unix epoch, rounded to microseconds.
    ///
    /// To prevent an overflow, the time is first clamped to between 0 and 9 billion seconds.
    package var nanoseconds: UInt64? {
      guard case .timestamp(let seconds) = self, seconds.isFinite else { return nil }
      return UInt64((min(max(0, seconds), 9e9) * 1e6).rounded()) * 1000
    }
  }

  extension AWSValue: ExpressibleByStringInterpolation, ExpressibleByBooleanLiteral, ExpressibleByIntegerLiteral,
    ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
  {
    package init(stringLiteral value: String) { self = .string(value) }
    package init(booleanLiteral value: Bool) { self = .bool(value) }
    package init(integerLiteral value: Int64) { self = .integer(value) }
    package init(arrayLiteral elements: AWSValue...) { self = .list(elements) }
    package init(dictionaryLiteral members: (String, AWSValue)...) {
      self = .object(Dictionary(members.filter { $0.1 != .null }) { _, last in last })
    }
  }
#endif
