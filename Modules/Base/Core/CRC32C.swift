private import CBorealisSystem

/// CRC32C (Castagnoli), the checksum of all Borealis formats, which uses a hardware instruction if there is one.
@usableFromInline package enum CRC32C {
  /// The checksum of `bytes`, continuing from `seed` (0 to begin).
  @usableFromInline package static func checksum(_ bytes: UnsafeRawBufferPointer, seed: UInt32 = 0) -> UInt32 {
    borealis_crc32c(seed, bytes.baseAddress, bytes.count)
  }
  /// The checksum of a whole array.
  @usableFromInline package static func checksum(_ bytes: [UInt8], seed: UInt32 = 0) -> UInt32 {
    bytes.withUnsafeBytes { checksum($0, seed: seed) }
  }
  /// Computes the checksum with a lookup table, as the reference for tests.
  @usableFromInline package static func tableChecksum(_ bytes: [UInt8], seed: UInt32 = 0) -> UInt32 {
    bytes.withUnsafeBytes { borealis_crc32c_table(seed, $0.baseAddress, $0.count) }
  }
}
