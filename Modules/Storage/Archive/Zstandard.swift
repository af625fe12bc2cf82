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

  /// The library, or nil if it is not installed.
  package static let installed: Zstandard? = {
    let names = ["libzstd.so.1", "libzstd.1.dylib", "/opt/homebrew/lib/libzstd.1.dylib"]
    guard let library = names.lazy.compactMap({ dlopen($0, RTLD_NOW) }).first,
      let compress = dlsym(library, "ZSTD_compress"), let decompress = dlsym(library, "ZSTD_decompress")
    else { return nil }
    return Zstandard(
      compress: unsafeBitCast(compress, to: Compress.self), decompress: unsafeBitCast(decompress, to: Decompress.self))
  }()

  // `ZSTD_compress` and `ZSTD_decompress` return an error as a size that is negative when read as `Int`.

  /// Returns a Zstandard frame at compression level 1, or nil if the frame would not be shorter than `bytes`.
  func compressed(_ bytes: ArraySlice<UInt8>) -> [UInt8]? {
    let frame = [UInt8](unsafeUninitializedCapacity: bytes.count) { frame, count in
      count = bytes.withUnsafeBytes { max(0, compress(frame.baseAddress, $0.count - 1, $0.baseAddress, $0.count, 1)) }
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
