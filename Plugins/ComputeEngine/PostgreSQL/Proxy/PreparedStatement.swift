#if Router
  import NIOCore

  /// A statement that a client has prepared with Parse, which the proxy can prepare again on another server connection.
  struct PreparedStatement: Equatable {
    /// An empty statement that the proxy prepares on a server connection when only the name has to exist there.
    ///
    /// For example, a client's `DEALLOCATE` would fail on a connection that has no statement with that name.
    static let empty = PreparedStatement(text: [], parameterTypes: [0, 0], names: StatementNames())

    let text: [UInt8]
    /// The number of the parameters and their types, as in a Parse message.
    var parameterTypes: [UInt8]
    /// The names and the types of the result's columns, which the client may have cached.
    private(set) var columns: [UInt8] = []
    let names: StatementNames

    static func == (one: Self, other: Self) -> Bool {
      one.text == other.text && one.parameterTypes == other.parameterTypes && one.columns == other.columns
    }

    /// Sets `columns` from a RowDescription message.
    ///
    /// Table OIDs and column numbers are omitted, so that a statement still compares equal after its table has been
    /// recreated with the same columns.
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
