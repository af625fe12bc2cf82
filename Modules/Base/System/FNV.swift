/// The FNV-1a hashes, which unlike `hashValue` are the same in every process.
///
/// Stored names, addresses and the order of directory entries derive from them, so their values must never change.
package enum FNV {
  package static func hash64(_ bytes: [UInt8]) -> UInt64 {
    bytes.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
  }
  package static func hash64(_ text: String) -> UInt64 { hash64(Array(text.utf8)) }
  package static func hash32(_ text: String) -> UInt32 {
    text.utf8.reduce(2_166_136_261) { ($0 ^ UInt32($1)) &* 16_777_619 }
  }
}
