/// A deterministic, authenticated cipher for whole messages.
package protocol MessageCipher: Sendable {
  /// Encrypts a message, which `open` can decrypt only with the same `context`.
  func seal(_ message: [UInt8], context: String) -> [UInt8]
  /// Returns the message, or nil if the key or the context is wrong or the bytes were changed.
  func open(_ sealed: [UInt8], context: String) -> [UInt8]?
}

/// A set of keys that can unwrap the data key in an envelope.
package protocol EnvelopeOpener: AnyObject, Sendable {
  /// Returns the cipher of an envelope; blocks unless the data key is cached.
  func cipher(of envelope: [UInt8]) throws -> any MessageCipher
}

/// The keys of this process, through which modules without a cryptographic library encrypt their files.
package enum ProcessKeys {
  private struct Entry: Sendable { weak var opener: (any EnvelopeOpener)? }
  private static let entries = Guarded<[Entry]>([])
  private static let makeTemporary = Callback<@Sendable () -> any SectorCipher>()

  /// Lets `cipher(of:at:)` use the keys of `opener` until `opener` is deallocated.
  package static func register(_ opener: any EnvelopeOpener) {
    entries.withLock { $0 = [Entry(opener: opener)] + $0.filter { $0.opener != nil } }
  }
  /// Returns the cipher of an envelope that was found at `path`; blocks.
  package static func cipher(of envelope: [UInt8], at path: String) throws(SystemError) -> any MessageCipher {
    var failure: (any Error)?
    for opener in entries.withLock({ $0.compactMap(\.opener) }) {
      do {
        let cipher: any MessageCipher = try opener.cipher(of: envelope)
        // The next call begins with these keys, so that it does not wait for the key service of unrelated ones.
        entries.withLock { all in
          guard all.first?.opener !== opener else { return }
          all = [Entry(opener: opener)] + all.filter { $0.opener !== opener }
        }
        return cipher
      } catch { failure = failure ?? error }
    }
    throw SystemError(.file, path, failure.map { "\($0)" } ?? "the file is encrypted, and no key was specified")
  }

  /// Encrypts all temporary files that this process creates from now on, and disables core dumps.
  ///
  /// A core dump would write the keys and the decrypted data in memory to disk.
  package static func protectTemporaryFiles(with make: @escaping @Sendable () -> any SectorCipher) {
    makeTemporary.current = make
    var none = rlimit(rlim_cur: 0, rlim_max: 0)
    #if canImport(Glibc)
      setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &none)
    #else
      setrlimit(RLIMIT_CORE, &none)
    #endif
  }
  /// Whether temporary files have to be encrypted.
  package static var protectsTemporaryFiles: Bool { makeTemporary.current != nil }
  /// Returns a cipher with a new key that is never stored, or nil if this process runs nothing that is encrypted.
  package static func temporaryCipher() -> (any SectorCipher)? { makeTemporary.current?() }
}
