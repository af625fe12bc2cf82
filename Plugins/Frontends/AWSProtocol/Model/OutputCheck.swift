#if API
  /// A value in the output of an API operation that does not fit AWS's service model, which is a bug in its handler.
  struct OutputError: Error {
    var path: [String] = []
    let problem: String
  }

  extension ServiceModel {
    /// Checks a handler's output against a shape, and converts its numbers to the types of the model.
    func output(_ value: AWSValue, as shape: Shape) throws(OutputError) -> AWSValue {
      switch (aggregate(shape), value) {
      case (_, .null): return .null
      case (nil, _): return try Self.scalar(value, as: shape)
      case (.list(let shape, _), .list(let items)):
        return .list(try items.map { item throws(OutputError) in try output(item, as: shape) })
      case (.map(let shape), .object(let entries)): return try output(entries) { _ in shape }
      case (.structure(let structure), .object(let members)): return try output(members) { structure.members[$0] }
      default: throw OutputError(problem: "has another type than in the model")
      }
    }

    private func output(_ members: [String: AWSValue], shape: (String) -> Shape?) throws(OutputError) -> AWSValue {
      var result = [String: AWSValue](minimumCapacity: members.count)
      for (name, member) in members {
        if case .null = member { continue }
        guard let shape = shape(name) else { throw OutputError(path: [name], problem: "is not in the model") }
        do { result[name] = try output(member, as: shape) } catch {
          throw OutputError(path: [name] + error.path, problem: error.problem)
        }
      }
      return .object(result)
    }

    private static func scalar(_ value: AWSValue, as shape: Shape) throws(OutputError) -> AWSValue {
      switch (shape, value) {
      case (.string, .string), (.bool, .bool), (.integer, .integer), (.long, .integer), (.double, .double),
        (.blob, .blob):
        return value
      case (.double, .integer(let number)): return .double(Double(number))
      case (.integer, .double(let number)), (.long, .double(let number)):
        guard let whole = Int64(exactly: number.rounded()) else { throw OutputError(problem: "is out of range") }
        return .integer(whole)
      case (.timestamp, .timestamp(let seconds)), (.timestamp, .double(let seconds)):
        guard WireTime.range.contains(seconds) else { throw OutputError(problem: "is out of range") }
        return .timestamp(seconds)
      case (.timestamp, .integer(let seconds)): return try scalar(.timestamp(Double(seconds)), as: shape)
      default: throw OutputError(problem: "has another type than in the model")
      }
    }
  }
#endif
