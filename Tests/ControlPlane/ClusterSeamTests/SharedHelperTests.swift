import BorealisSystem
import Testing

@Suite struct SharedHelperTests {
  /// Release 0.6.0 has stored names and addresses that derive from these values.
  @Test func hashesDoNotChange() {
    #expect(FNV.hash64("a") == 0xAF63_DC4C_8601_EC8C)
    #expect(FNV.hash32("a") == 0xE40C_292C)
    #expect(FNV.hash64("/srv/café") == 0xE4C3_80A0_7013_9F32)
    #expect(FNV.hash32("/srv/café") == 0x67FD_8DF2)
  }

  @Test func bytesHaveTwoDigitsEach() {
    let bytes: [UInt8] = [0, 10, 0x9F, 255]
    #expect(bytes.hexDigits == "000a9fff" && bytes.uppercaseHexDigits == "000A9FFF")
  }
}
