#if API
  import BorealisAWSProtocol
  import BorealisDatabaseServer

  extension UserParameter {
    /// Returns the values of a list of `SqlParameter` by name.
    static func named(_ list: AWSValue) throws(AWSError) -> [String: UserParameter] {
      var values: [String: UserParameter] = [:]
      for parameter in list.list ?? [] {
        guard let name = parameter["name"].string, !name.isEmpty else {
          throw .badRequest("A parameter has no name. Give it one, and refer to it as :name.")
        }
        guard values.updateValue(try UserParameter(parameter, name: name), forKey: name) == nil else {
          throw .badRequest("The parameter \(name) is given more than once. Remove the duplicate.")
        }
      }
      return values
    }

    private init(_ parameter: AWSValue, name: String) throws(AWSError) {
      let field = parameter["value"]
      guard field["arrayValue"] == .null else {
        throw .badRequest("Array parameters are not supported. Pass \(name) as a string and cast it.")
      }
      var values: [UserParameter] = field["isNull"] == true ? [.null] : []
      if let value = field["booleanValue"].bool { values.append(.boolean(value)) }
      if let value = field["longValue"].int { values.append(.integer(Int64(value))) }
      if let value = field["doubleValue"].double { values.append(.real(value)) }
      if let value = field["blobValue"].blob { values.append(.blob(value)) }
      if let value = field["stringValue"].string {
        let hint = parameter["typeHint"].string ?? "text"
        guard let type = TextType(rawValue: hint.lowercased()) else {
          throw .badRequest("The typeHint of \(name) must be DATE, DECIMAL, JSON, TIME, TIMESTAMP or UUID.")
        }
        // MySQL would silently convert a string that is not a number to zero.
        guard type != .decimal || Double(value) != nil && value.utf8.allSatisfy("0123456789+-.eE".utf8.contains) else {
          throw .badRequest("The parameter \(name) has the typeHint DECIMAL, but is not a decimal number.")
        }
        values.append(.text(value, type))
      }
      guard values.count == 1 else { throw .badRequest("The parameter \(name) must have exactly one value.") }
      self = values[0]
    }
  }
#endif
