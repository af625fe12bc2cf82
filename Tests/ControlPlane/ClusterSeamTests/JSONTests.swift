import BorealisParsing
import Testing

@Suite struct JSONTests {
  private struct Sample: Encodable {
    let text = "a/b \"\\ \n\t\u{1}\u{7F} é😀"
    let numbers = [1, 0.1, 1e21, -2.5e-7]
    let largest = UInt64.max
    let keys = ["b": true, "B": false, "a10": true, "a9": false, "é": true]
    let absent: Int? = nil
  }

  /// These are the bytes of release 0.6.0, which computes digests from them.
  @Test func storedBytesDoNotChange() throws {
    let compact =
      #"{"keys":{"B":false,"a10":true,"a9":false,"b":true,"é":true},"largest":18446744073709551615,"#
      + #""numbers":[1,0.1,1e+21,-2.5e-07],"text":"a/b \"\\ \n\t\u0001\#u{7F} é😀"}"#
    #expect(JSONText.encode(Sample()) == compact)
    #expect(try JSONText.checked(Sample()) == compact)
    #expect(JSONText.encode(Sample(), .escapingSlashes) == compact.replacing("/", with: "\\/"))
    #expect(
      JSONText.encode(["b": ["/"], "a": []], .pretty) == "{\n  \"a\" : [\n\n  ],\n  \"b\" : [\n    \"/\"\n  ]\n}")
  }

  @Test func aNumberThatIsNotFiniteDoesNotEmptyTheDocument() {
    #expect(JSONText.encode([1, Double.nan, -.infinity]) == #"[1,"NaN","-Infinity"]"#)
    #expect(throws: EncodingError.self) { try JSONText.checked([Double.nan]) }
  }

  @Test func anOutlineKeepsOrderAndNumbersAsTheyWereWritten() throws {
    let outline = try JSONOutline(parsing: Array("{\"b\": 1.10,\n\"\\u0061\": [\"\\\"\", 4.0,],}".utf8))
    #expect(outline.text == #"{"b":1.10,"a":["\"",4.0]}"# && outline["a"]?.line == 2)
  }

  @Test(arguments: [
    "{\"a\": 1,\n\"\\u0061\": 2}", "[\n01]", "[\n\"\\x\"]", "[\n\"\\", "\n" + String(repeating: "[", count: 1000),
  ]) func aMistakeIsToldWithItsLine(_ text: String) {
    let failure = #expect(throws: JSONOutline.Failure.self) { try JSONOutline(parsing: Array(text.utf8)) }
    #expect(failure?.line == 2)
  }
}
