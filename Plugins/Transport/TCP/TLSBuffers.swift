import CBorealisTCP

/// The encrypted bytes that OpenSSL reads and writes during one call.
///
/// OpenSSL's memory BIOs would copy every byte once more in each direction.
struct TLSBuffers {
  /// The received bytes that OpenSSL has not read yet, which are borrowed.
  var input = UnsafeRawBufferPointer(start: nil, count: 0)
  var output: [UInt8] = []

  /// Creates a BIO for both directions, which must not outlive `buffers`.
  static func makeBIO(_ buffers: UnsafeMutablePointer<TLSBuffers>) -> OpaquePointer? {
    guard let method, let bio = BIO_new(method) else { return nil }
    BIO_set_data(bio, buffers)
    BIO_set_init(bio, 1)
    return bio
  }

  // The table of callbacks is never modified after its creation, so any thread may use it.
  nonisolated(unsafe) private static let method: OpaquePointer? = {
    guard let method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "borealis") else { return nil }
    BIO_meth_set_write(method) { bio, bytes, count in
      let buffers = BIO_get_data(bio).assumingMemoryBound(to: TLSBuffers.self)
      buffers.pointee.output += UnsafeRawBufferPointer(start: bytes, count: Int(count))
      return count
    }
    BIO_meth_set_read(method) { bio, bytes, capacity in
      let buffers = BIO_get_data(bio).assumingMemoryBound(to: TLSBuffers.self)
      let (input, retry) = (buffers.pointee.input, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY)
      guard !input.isEmpty else {
        BIO_set_flags(bio, retry)
        return -1
      }
      BIO_clear_flags(bio, retry)
      let part = UnsafeRawBufferPointer(rebasing: input.prefix(Int(capacity)))
      UnsafeMutableRawBufferPointer(start: bytes, count: part.count).copyMemory(from: part)
      buffers.pointee.input = UnsafeRawBufferPointer(rebasing: input[part.count...])
      return Int32(part.count)
    }
    BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
    return method
  }()
}
