#if Router
  import NIOCore

  /// A statement that a client has prepared with a Parse message, which the proxy can prepare again elsewhere.
  struct PreparedStatement: Equatable {
    /// The statement that stands in for one of which only the name matters.
    static let empty = PreparedStatement(text: [], parameterTypes: [0, 0], scan: StatementScan())

    let text: [UInt8]
    /// The number of the parameters and their types, as in a Parse message.
    var parameterTypes: [UInt8]
    /// The names and the types of the result's columns, which the client may have cached.
    private(set) var columns: [UInt8] = []
    let scan: StatementScan

    static func == (one: Self, other: Self) -> Bool {
      one.text == other.text && one.parameterTypes == other.parameterTypes && one.columns == other.columns
    }

    /// Takes the contents of a RowDescription, without the numbers that change when a table is created again.
    mutating func describe(by description: ByteBuffer) {
      var fields = description
      columns = fields.readBytes(length: 2) ?? []
      while let name = fields.readTerminated(), let numbers = fields.readBytes(length: 18) {
        columns += name + numbers[6..<16]
      }
    }
    func write(named name: [UInt8], to output: inout ByteBuffer) {
      output.writeMessage("P") {
        $0.writeTerminated(name)
        $0.writeTerminated(text)
        $0.writeBytes(parameterTypes)
      }
    }
  }
#endif
