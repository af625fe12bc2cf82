import BorealisSystem

/// The system's libzstd, which is loaded when it is first needed.
///
/// If the library were an optional build dependency, some builds could never restore a compressed backup. Loading it at
/// run time lets every build restore such a backup wherever libzstd is installed. Without the library, backups are
/// written uncompressed.
package struct Zstandard: Sendable {
  private typealias Compress = @convention(c) (UnsafeMutableRawPointer?, Int, UnsafeRawPointer?, Int, Int32) -> Int
  private typealias Decompress = @convention(c) (UnsafeMutableRawPointer?, Int, UnsafeRawPointer?, Int) -> Int
  private let compress: Compress
  private let decompress: Decompress
  private let fast: FastCompression?

  /// The library, or nil if it is not installed.
  package static let installed: Zstandard? = {
    let names = ["libzstd.so.1", "libzstd.1.dylib", "/opt/homebrew/lib/libzstd.1.dylib"]
    guard let library = names.lazy.compactMap({ dlopen($0, RTLD_NOW) }).first,
      let compress = dlsym(library, "ZSTD_compress"), let decompress = dlsym(library, "ZSTD_decompress")
    else { return nil }
    return Zstandard(
      compress: unsafeBitCast(compress, to: Compress.self), decompress: unsafeBitCast(decompress, to: Decompress.self),
      fast: FastCompression(library))
  }()

  // `ZSTD_compress` and `ZSTD_decompress` return an error as a size that is negative when read as `Int`.

  /// Returns a Zstandard frame at compression level 1, or nil if the frame would not be shorter than `bytes`.
  ///
  /// If `isFast` is true and the library supports it, `FastCompression` is used instead.
  func compressed(_ bytes: ArraySlice<UInt8>, isFast: Bool = false) -> [UInt8]? {
    let frame = [UInt8](unsafeUninitializedCapacity: bytes.count) { frame, count in
      count = bytes.withUnsafeBytes { source in
        let size = isFast ? fast?.compress(source, into: frame.baseAddress, capacity: source.count - 1) : nil
        return max(0, size ?? compress(frame.baseAddress, source.count - 1, source.baseAddress, source.count, 1))
      }
    }
    return frame.isEmpty ? nil : frame
  }
  /// Returns the contents of a frame, or nil if the frame is damaged or does not expand to exactly `size` bytes.
  func decompressed(_ frame: ArraySlice<UInt8>, size: Int) -> [UInt8]? {
    let bytes = [UInt8](unsafeUninitializedCapacity: size) { bytes, count in
      count = frame.withUnsafeBytes { max(0, decompress(bytes.baseAddress, size, $0.baseAddress, $0.count)) }
    }
    return bytes.count == size ? bytes : nil
  }
}

/// Compression that hardly searches for repetitions, but still applies Huffman coding; its frames are ordinary ones.
///
/// A negative compression level alone would switch off Huffman coding, which saves the most on rows that rarely repeat.
private struct FastCompression: Sendable {
  private typealias Create = @convention(c) () -> OpaquePointer?
  private typealias Release = @convention(c) (OpaquePointer) -> Int
  private typealias SetParameter = @convention(c) (OpaquePointer, Int32, Int32) -> Int
  private typealias Encode =
    @convention(c) (OpaquePointer, UnsafeMutableRawPointer?, Int, UnsafeRawPointer?, Int) -> Int
  /// The numbers and values of `ZSTD_c_compressionLevel` and `ZSTD_c_literalCompressionMode`.
  private static let parameters: [(number: Int32, value: Int32)] = [(100, -100), (1002, 1)]
  private let create: Create
  private let release: Release
  private let setParameter: SetParameter
  private let encode: Encode

  init?(_ library: UnsafeMutableRawPointer) {
    guard let create = dlsym(library, "ZSTD_createCCtx"), let release = dlsym(library, "ZSTD_freeCCtx"),
      let setParameter = dlsym(library, "ZSTD_CCtx_setParameter"), let encode = dlsym(library, "ZSTD_compress2")
    else { return nil }
    self.create = unsafeBitCast(create, to: Create.self)
    self.release = unsafeBitCast(release, to: Release.self)
    self.setParameter = unsafeBitCast(setParameter, to: SetParameter.self)
    self.encode = unsafeBitCast(encode, to: Encode.self)
  }

  /// Returns the size of the frame, a negative number if it does not fit, or nil if the library rejects a parameter.
  func compress(_ source: UnsafeRawBufferPointer, into frame: UnsafeMutableRawPointer?, capacity: Int) -> Int? {
    guard let context = create() else { return nil }
    defer { _ = release(context) }
    guard Self.parameters.allSatisfy({ setParameter(context, $0.number, $0.value) >= 0 }) else { return nil }
    return encode(context, frame, capacity, source.baseAddress, source.count)
  }
}
