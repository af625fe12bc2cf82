#if Etcd
  import BorealisSystem
  import Foundation
  import Testing

  @testable import BorealisEtcd

  @Suite struct MovedMemberTests {
    /// The store makes no call, so it connects to neither endpoint.
    @Test func newEndpointsApplyWhileTheBundleIsUnreadable() throws {
      let bundle = NSTemporaryDirectory() + "borealis-\(UUID().uuidString).pem"
      let blocks = ["PRIVATE KEY", "CERTIFICATE", "CERTIFICATE"].map { "-----BEGIN \($0)-----\n" }
      try Files.write(blocks.joined(), to: bundle, mode: 0o600)
      let store = try EtcdStore(endpoints: ["old.invalid:2379"], bundle: bundle)
      unlink(bundle)
      store.use(endpoints: ["new.invalid:2379"])
      #expect(store.access.addresses == ["https://new.invalid:2379"] && store.access.credentials != nil)
    }
  }
#endif
