#if MySQL
  import Borealis
  import Testing

  @testable import BorealisMySQL

  @Suite struct FailureFilterTests {
    @Test func aLastingFailureIsReportedOnce() {
      let (denied, lost) = (SQLError(.statement, "denied"), SQLError(.connectionLost, "lost"))
      let outcomes: [SQLError?] = [denied, denied, lost, nil, denied]
      var filter = FailureFilter()
      let messages: [String?] = outcomes.map { outcome in
        filter.run { () throws(SQLError) in if let outcome { throw outcome } }
      }
      #expect(messages == ["denied", nil, nil, nil, "denied"])
    }
  }
#endif
