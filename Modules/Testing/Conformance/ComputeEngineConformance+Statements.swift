import BorealisComputeEngine
import BorealisCore

// Statements must behave the same on every engine, because applications swap engines in their tests.
extension ComputeEngineConformance {
  static let statements: [Check] = [
    Check(name: "8 a value belongs to the parameter of its number") { trial in
      let (writer, _) = try await trial.startWithTable()
      let connection = try await writer.connect()
      defer { connection.close() }
      try await connection.execute("INSERT INTO t (v, id) VALUES ($2, $1)", parameters: [.integer(1), .text("row 1")])
      try demand(try await connection.ids() == [1], "the values of $2 and $1 are in each other's place")
      let twice = try await connection.rows(
        "SELECT v FROM t WHERE id = $1 OR id = $1 + 1", parameters: [.integer(1)])
      try demand(twice.count == 1, "a parameter that is named twice has no value the second time")
    },
    Check(name: "8 a value that is missing is an error") { trial in
      let (writer, _) = try await trial.startWithTable()
      let connection = try await writer.connect()
      defer { connection.close() }
      for values: [SQLValue] in [[.integer(1)], [], [.integer(1), .text("row 1"), .text("more")]] {
        let what = "an INSERT with two parameters and the values \(values)"
        let error = try await trial.sqlError(of: what) {
          try await connection.execute("INSERT INTO t (id, v) VALUES ($1, $2)", parameters: values)
        }
        try demand(!error.isRetryable, "\(what) says that it should be run again: \(error)")
      }
      try demand(try await connection.ids().isEmpty, "it has left a row")
    },
    Check(name: "9 a cancelled task ends its statement, and the connection goes on") { trial in
      let (writer, _) = try await trial.startWithTable()
      let connection = try await writer.connect()
      defer { connection.close() }
      let task = Task {
        // The query must run until it is cancelled. It uses a huge join, because MySQL limits recursive queries.
        let (digits, names) = ((0...9).map { "SELECT \($0)" }, (1...12).map { "t\($0)" })
        _ = try await connection.rows(
          "WITH d(i) AS (\(digits.joined(separator: " UNION ALL "))) SELECT max(\(names.map { $0 + ".i" }.joined(separator: " + "))) "
            + "FROM \(names.map { "d " + $0 }.joined(separator: ", "))")
      }
      try await Task.sleep(for: .milliseconds(100))
      task.cancel()
      let error = try await trial.sqlError(of: "a statement whose task was cancelled") { try await task.value }
      try demand(!error.isRetryable, "it says that it should be run again: \(error)")
      try await connection.insert(1)
      try demand(try await connection.ids() == [1], "the next statement has not worked")
    },
  ]
}
