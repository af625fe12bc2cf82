#if MySQL && Router
  import BorealisService
  import Testing

  @Suite("An endpoint refuses MySQL clients")
  struct MySQLRefusalTests {
    @Test func theErrorReplacesTheGreeting() {
      let (reply, isOver) = MySQLRefusal(message: "no writer").answer([])
      let header: [UInt8] = [12, 0, 0, 0, 0xFF, 0x1D, 0x04]
      #expect(reply == header + Array("no writer".utf8))
      #expect(isOver)
    }
    @Test func aLongReasonIsShortened() {
      let reply = MySQLRefusal(message: String(repeating: "x", count: 70_000)).answer([]).reply
      #expect(reply.count == 518)
      #expect(Array(reply.prefix(4)) == [2, 2, 0, 0])
    }
  }
#endif
