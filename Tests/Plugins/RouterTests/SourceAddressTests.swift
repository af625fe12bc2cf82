#if Router
  import NIOPosix
  import Testing

  @testable import BorealisRouter

  @Suite struct SourceAddressTests {
    @Test func onlyALocalClientReachesAServerFromItsLoopbackAddress() {
      func source(_ client: String?) -> String? { ClientBootstrap.source(forClient: client, ofServer: "127.0.0.1") }
      for client in ["192.0.2.7", "::ffff:192.0.2.7", "2001:db8::7", nil] {
        #expect(source(client) == "127.255.255.254")
      }
      for client in ["127.0.0.1", "::ffff:127.0.0.1", "::1"] { #expect(source(client) == nil) }
      #expect(source("127.0.0.77") == "127.0.0.77")
      #expect(ClientBootstrap.source(forClient: "192.0.2.7", ofServer: "192.0.2.1") == nil)
    }
  }
#endif
