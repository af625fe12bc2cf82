#if API
  /// The type of a value in a service's model.
  enum Shape: Equatable, Sendable {
    case string, bool, integer, long, double, timestamp, blob
    /// An index into `ServiceModel.aggregates`.
    case aggregate(Int)

    fileprivate init(_ code: Substring) {
      switch code {
      case "b": self = .bool
      case "i": self = .integer
      case "l": self = .long
      case "d": self = .double
      case "t": self = .timestamp
      case "x": self = .blob
      default: self = Int(code).map(Self.aggregate) ?? .string
      }
    }
  }

  /// The operations, shapes and errors of one service, parsed from a generated table on first use.
  ///
  /// A table is a text of words that are separated by white space. The fields of a word are separated by commas. A type
  /// is a letter for a scalar, or the index of an *aggregate* (a list, map, structure or union) in the order of the
  /// table.
  ///
  /// | Word | Meaning |
  /// |---|---|
  /// | `=VERSION,TARGET,NAMESPACE` | The API version, the prefix of `X-Amz-Target` and the XML namespace |
  /// | `@NAME,INPUT,OUTPUT[,PATH]` | An operation |
  /// | `!CODE,STATUS[,SHAPE]` | An error whose status is not 400, or whose shape is not named CODE |
  /// | `[TYPE[,ELEMENT]` | A list; ELEMENT is the name of its items on the wire, and is empty in requests to EC2 |
  /// | `<TYPE` | A map from strings to TYPE |
  /// | `{` and `(` | A structure and a union, which the following members belong to |
  /// | `[*]NAME[,TYPE]` | A member, which is required if it has an asterisk, and by default a string |
  struct ServiceModel: Sendable {
    struct Operation: Sendable {
      let input: Shape
      let output: Shape
      let path: String
    }
    struct Structure: Sendable {
      let isUnion: Bool
      var members: [String: Shape] = [:]
      var required: [String] = []
    }
    enum Aggregate: Sendable {
      case structure(Structure)
      case list(Shape, element: String)
      case map(Shape)
    }

    private(set) var version = ""
    private(set) var targetPrefix = ""
    private(set) var namespace = ""
    private(set) var operations: [String: Operation] = [:]
    private(set) var errors: [String: (status: Int, shape: String)] = [:]
    private(set) var aggregates: [Aggregate] = []

    init(_ table: String) {
      for word in table.utf8.split(whereSeparator: { $0 <= 32 }).map(Substring.init) {
        let fields = word.dropFirst(word.first?.isLetter == true ? 0 : 1).utf8
          .split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false).map(Substring.init)
        func field(_ index: Int, or fallback: Substring = "") -> Substring {
          index < fields.count ? fields[index] : fallback
        }
        let name = String(field(0))
        switch word.first {
        case "=": (version, targetPrefix, namespace) = (name, String(field(1)), String(field(2)))
        case "@": operations[name] = Operation(input: Shape(field(1)), output: Shape(field(2)), path: String(field(3)))
        case "!": errors[name] = (Int(field(1)) ?? 400, String(field(2, or: field(0))))
        case "[": aggregates.append(.list(Shape(field(0)), element: String(field(1, or: "member"))))
        case "<": aggregates.append(.map(Shape(field(0))))
        case "{", "(": aggregates.append(.structure(Structure(isUnion: word == "(")))
        default:
          guard case .structure(var structure) = aggregates.popLast() else { preconditionFailure("no structure") }
          structure.members[name] = Shape(field(1))
          if word.first == "*" { structure.required.append(name) }
          aggregates.append(.structure(structure))
        }
      }
    }

    /// Returns the definition of a shape, or nil for a scalar.
    func aggregate(_ shape: Shape) -> Aggregate? {
      if case .aggregate(let index) = shape { aggregates[index] } else { nil }
    }
  }

  extension AWSService {
    var model: ServiceModel {
      switch self {
      case .rds: .rds
      case .sts: .sts
      case .cloudWatch: .cloudWatch
      case .autoScaling: .autoScaling
      case .secretsManager: .secretsManager
      case .dataAPI: .dataAPI
      case .insights: .insights
      case .logs: .logs
      case .ec2: .ec2
      case .iam: .iam
      case .kms: .kms
      }
    }
  }
#endif
