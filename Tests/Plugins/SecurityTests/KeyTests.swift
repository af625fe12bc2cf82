import Borealis
import BorealisConformance
import BorealisEncryption
import BorealisKeyServices
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

/// A key in a temporary directory, which a test can revoke.
final class TestKey: KeyProvider {
  let directory: TemporaryDirectory
  let file: FileKey
  let failure = Guarded<KeyProviderError.Code?>(nil)
  var name: String { file.name }

  init() throws {
    directory = try TemporaryDirectory()
    file = try FileKey.create(at: directory.path + "/key")
  }
  func wrap(_ dataKey: [UInt8]) throws(KeyProviderError) -> [UInt8] { try usable().wrap(dataKey) }
  func unwrap(_ wrappedKey: [UInt8]) throws(KeyProviderError) -> [UInt8] { try usable().unwrap(wrappedKey) }
  private func usable() throws(KeyProviderError) -> FileKey {
    if let code = failure.withLock({ $0 }) { throw KeyProviderError(code, key: name, "the test has revoked it") }
    return file
  }
}

@Suite struct KeyTests {
  @Test(arguments: KeyProviderConformance.checks)
  func filesAndCredentialsConform(check: KeyProviderConformance.Check) throws {
    let (key, other) = (try TestKey(), try TestKey())
    try check.run(open: { FileKey(path: key.directory.path + "/key") }, other: other)
    try check.run(open: { FileKey(credential: "key", in: key.directory.path) }, other: other)
  }

  @Test func theSuiteRejectsAProviderThatDoesNotEncrypt() {
    struct Transparent: KeyProvider {
      let name: String
      func wrap(_ dataKey: [UInt8]) -> [UInt8] { dataKey }
      func unwrap(_ wrappedKey: [UInt8]) -> [UInt8] { wrappedKey }
    }
    let failed = KeyProviderConformance.checks.filter {
      (try? $0.run(open: { Transparent(name: "one") }, other: Transparent(name: "two"))) == nil
    }
    #expect(failed.map(\.name.first) == ["2", "3", "3"])
  }

  @Test func aKeyFileIsReadAsPeopleSaveIt() throws {
    let (directory, bytes) = (try TemporaryDirectory(), [UInt8](200..<232))
    let forms =
      [bytes]
      + [bytes.hexDigits.uppercased() + "\r\n", "\u{FEFF}" + bytes.hexDigits, Data(bytes).base64EncodedString() + "\n"]
      .map { Array($0.utf8) }
    let key = FileKey(path: directory.path + "/key")
    let wrapped = try forms.map { form in
      try Files.write(form, to: directory.path + "/key", mode: 0o600)
      return try key.wrap(bytes)
    }
    #expect(Set(wrapped).count == 1)
    for form in [[], Array("a password".utf8), bytes + [10]] {
      try Files.write(form, to: directory.path + "/key", mode: 0o600)
      #expect(#expect(throws: KeyProviderError.self) { try key.wrap(bytes) }?.code == .invalid)
    }
  }

  @Test func onlyAKeyThatStaysDeniedEndsTheProcess() throws {
    let (key, revoked) = (try TestKey(), Guarded(false))
    let watch = KeyWatch(
      Keyring(key: key), graceMilliseconds: 0, onChange: { _ in }, onRevoked: { _ in revoked.withLock { $0 = true } })
    defer { watch.stop() }
    for code in [nil, KeyProviderError.Code.unavailable, .notFound, nil, .denied] {
      #expect(!revoked.withLock { $0 })
      key.failure.withLock { $0 = code }
      #expect(watch.check().problem?.code == code)
    }
    #expect(becomesTrue { revoked.withLock { $0 } })
  }
}

#if KeyServices
  /// `Tests/EndToEnd/Security/key_services.py` runs these beside moto and Vault, and directs the providers to them.
  @Suite(.enabled(if: getenv("BOREALIS_KEY_SERVICES") != nil, "needs Tests/EndToEnd/Security/key_services.py"))
  struct KeyServiceTests {
    @Test(arguments: KeyProviderConformance.checks)
    func kmsConforms(check: KeyProviderConformance.Check) throws {
      try check.run(open: { KMSKey("alias/first") }, other: KMSKey("alias/second"))
    }
    @Test(arguments: KeyProviderConformance.checks)
    func vaultConforms(check: KeyProviderConformance.Check) throws {
      try check.run(open: { VaultKey("transit/first") }, other: VaultKey("transit/second"))
    }
    @Test func aMisspelledKeyIsNotFound() {
      for key in [KMSKey("alias/frist"), VaultKey("transit/frist")] as [any KeyProvider] {
        #expect(#expect(throws: KeyProviderError.self) { try key.wrap([UInt8](0..<32)) }?.code == .notFound)
      }
    }
  }
#endif
