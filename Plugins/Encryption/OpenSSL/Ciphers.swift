import BorealisCrypto
import BorealisSystem
import CBorealisCrypto

/// AES-256-XTS in data units of 4 KiB, with the stream and the number of the unit as the tweak.
///
/// The stream is a number that distinguishes files which are encrypted with the same key.
final class XTSCipher: SectorCipher {
  private struct Context: @unchecked Sendable {
    // @unchecked: a context is either idle or used by one thread.
    let handle: OpaquePointer?
  }
  nonisolated(unsafe) private static let algorithm = Crypto.isReady ? EVP_CIPHER_fetch(nil, "AES-256-XTS", nil) : nil
  static var isAvailable: Bool { algorithm != nil }

  private let key: [UInt8]
  private let encrypting = Guarded<[Context]>([])
  private let decrypting = Guarded<[Context]>([])

  /// Creates a cipher from a key of 64 bytes.
  init(key: [UInt8]) { self.key = key }
  deinit {
    for context in encrypting.withLock({ $0 }) + decrypting.withLock({ $0 }) { EVP_CIPHER_CTX_free(context.handle) }
  }

  func encrypt(_ blocks: UnsafeMutableRawBufferPointer, at offset: UInt64, stream: UInt8) {
    apply(blocks, at: offset, stream: stream, decrypts: false)
  }
  func decrypt(_ blocks: UnsafeMutableRawBufferPointer, at offset: UInt64, stream: UInt8) {
    apply(blocks, at: offset, stream: stream, decrypts: true)
  }
  private func apply(_ blocks: UnsafeMutableRawBufferPointer, at offset: UInt64, stream: UInt8, decrypts: Bool) {
    precondition(isAligned(offset, blocks.count))
    let idle = decrypts ? decrypting : encrypting
    let context = idle.withLock { $0.popLast() } ?? makeContext(decrypts: decrypts)
    let bytes = blocks.baseAddress?.assumingMemoryBound(to: UInt8.self)
    Crypto.require(borealis_xts(context.handle, decrypts ? 1 : 0, bytes, blocks.count, offset, stream) == 1, "AES-XTS")
    idle.withLock { $0.append(context) }
  }
  private func makeContext(decrypts: Bool) -> Context {
    let handle = EVP_CIPHER_CTX_new()
    Crypto.require(
      handle != nil && EVP_CipherInit_ex2(handle, Self.algorithm, key, nil, decrypts ? 0 : 1, nil) == 1, "AES-XTS")
    return Context(handle: handle)
  }
}

/// AES-256-SIV (RFC 5297); a sealed message is the tag followed by the ciphertext of a flag byte and the message.
///
/// `EncryptedBackupSink` seals an object in several pieces, and uses the flag to mark the last piece. The flag byte
/// also ensures that OpenSSL never receives an empty message, which it would not authenticate.
struct SIVCipher: MessageCipher {
  static let overhead = 17
  nonisolated(unsafe) private static let algorithm = Crypto.isReady ? EVP_CIPHER_fetch(nil, "AES-256-SIV", nil) : nil
  static var isAvailable: Bool { algorithm != nil }

  /// A key of 64 bytes.
  let key: [UInt8]

  func seal(_ message: [UInt8], context: String) -> [UInt8] { seal(message[...], flag: 0, context: context) }
  func open(_ sealed: [UInt8], context: String) -> [UInt8]? {
    open(sealed[...], context: context).map { Array($0.message) }
  }

  func seal(_ message: ArraySlice<UInt8>, flag: UInt8, context: String) -> [UInt8] {
    var tag = [UInt8](repeating: 0, count: 16)
    let ciphertext = apply([flag] + message, tag: &tag, context: context, encrypts: true)
    Crypto.require(ciphertext != nil, "AES-SIV")
    return tag + (ciphertext ?? [])
  }
  func open(_ sealed: ArraySlice<UInt8>, context: String) -> (flag: UInt8, message: ArraySlice<UInt8>)? {
    guard sealed.count >= Self.overhead else { return nil }
    var tag = Array(sealed.prefix(16))
    return apply(sealed.dropFirst(16), tag: &tag, context: context, encrypts: false).map { ($0[0], $0.dropFirst()) }
  }
  private func apply(_ input: ArraySlice<UInt8>, tag: inout [UInt8], context: String, encrypts: Bool) -> [UInt8]? {
    let data = Array("borealis:\(context)".utf8)
    var output = [UInt8](repeating: 0, count: input.count)
    let result = input.withUnsafeBufferPointer {
      borealis_siv(
        Self.algorithm, key, encrypts ? 1 : 0, data, Int32(data.count), &tag, $0.baseAddress, &output, Int32($0.count))
    }
    // A negative result is a failure of OpenSSL itself. Returning nil for it would make callers report damaged data.
    Crypto.require(result >= 0, "AES-SIV")
    return result == 1 ? output : nil
  }
}
