import BorealisParsing
import BorealisSystem
import Testing

@Suite struct ParsingTests {
  @Test(arguments: [
    ("90s", 90_000), (" 10 Min ", 600_000), ("1h30m", 5_400_000), ("1 day 2 hours", 93_600_000), ("0.3s", 300),
    (".5m", 30_000), ("250ms", 250), ("7", 7000),
  ])
  func durationsAreExact(text: String, milliseconds: Int) {
    #expect(DurationParser.duration(text, defaultUnit: .seconds(1)) == .milliseconds(milliseconds))
  }
  @Test(arguments: ["", "h", "-1s", "1h 30", "1,5h", "5m 5m", "30m 1h", "1.s", "1.2.3s", "1 month", "1e3s", "٣s"])
  func otherDurationsAreRefused(text: String) {
    #expect(DurationParser.duration(text, defaultUnit: .seconds(1)) == nil)
  }
  @Test func sizesAreBinary() {
    #expect(["1536 kB", "1.5MiB", "1.5m", "1572864 B"].allSatisfy { SizeParser.bytes($0) == 3 << 19 })
    for text in ["", "5", "GB", "-1 GB", "1,5 GB", "1 2 GB", "1 2GB", "inf GB", "1e99 TB", "4 GBs", "4 GHz"] {
      #expect(SizeParser.bytes(text) == nil, "\(text)")
    }
  }

  @Test(arguments: [
    ("2016-12-31 23:59:60", 1_483_228_800), ("1582-10-10", -12_219_724_800),
    ("0044-03-15 00:53:28+00:53:28 BC", -63_517_824_000), ("2038-01-19T03:14:08.999999999Z", 2_147_483_648),
  ])
  func timestampsAreExact(text: String, seconds: Int) { #expect(ISOTimestamp(text)?.seconds == seconds) }
  @Test(arguments: ["1500-02-29", "2100-02-29", "2026-04-31", "2026-01-01 10:00Zx", "2026-01-01 10:00+24", "2026-1-1"])
  func otherTimestampsAreRefused(text: String) { #expect(ISOTimestamp(text) == nil) }
  @Test func stampsOfSignaturesHaveOneForm() {
    #expect(BasicTimestamp.text(1_369_353_600) == "20130524T000000Z")
    #expect(BasicTimestamp.seconds("20240229T235959Z") == 1_709_251_199)
    for text in ["20260230T120000Z", "20260131T120000", "20260131T240000Z", "20260131T120000Zx", "2026-01-31T1200Z"] {
      #expect(BasicTimestamp.seconds(text) == nil, "\(text)")
    }
  }

  @Test func textFilesNeedAMarkToBeUTF16() {
    let files: [[UInt8]] = [[65], [0xEF, 0xBB, 0xBF, 65], [0xFF, 0xFE, 65, 0], [0xFE, 0xFF, 0, 65]]
    #expect(files.map { TextFile.text($0) } == ["A", "A", "A", "A"])
    let others: [[UInt8]] = [[65, 0], [0, 65], [0xE9], [0xFF, 0xFE, 65, 0, 66], [0xFF, 0xFE, 0, 0xD8]]
    #expect(others.compactMap { TextFile.text($0) } == [])
  }

  /// The test changes `TZ`, so it runs in a process of its own.
  @Test func namedZonesAgreeWithTheCLibrary() async {
    await #expect(processExitsWith: .success) { try ParsingTests.compareZones() }
  }
  private static func compareZones() throws {
    for name in [
      "Europe/Berlin", "Europe/Dublin", "America/Santiago", "America/Nuuk", "Australia/Lord_Howe", "Asia/Kolkata",
      "Asia/Jerusalem", "Africa/Casablanca", "Pacific/Chatham", "Etc/GMT+5",
    ] {
      setenv("TZ", name, 1)
      let zone = try #require(TimeZoneRules.named(name.lowercased()))
      #expect(zone.name == name)
      // The files list the transitions of 2026, and have only a rule for 2090.
      for start in [1_767_225_600, 3_786_912_000] {
        for day in stride(from: start, to: start + 366 * 86_400, by: 86_400) {
          let hasChange = zone.offset(day) != zone.offset(day + 86_400)
          for moment in stride(from: day, to: day + 86_400, by: hasChange ? 900 : 86_400) {
            try #require(zone.offset(moment) == TimeZoneRules.local.offset(moment), "\(name) at \(moment)")
          }
        }
      }
    }
    #expect(["", "Europe", "zone.tab", "../../../etc/localtime"].allSatisfy { TimeZoneRules.named($0) == nil })
  }
}
