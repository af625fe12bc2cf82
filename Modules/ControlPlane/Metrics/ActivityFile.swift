import BorealisComputeEngine
import BorealisSystem
import BorealisVolume

/// The active sessions of one instance during one second or one minute, for Performance Insights.
///
/// A *sample* is the list of the sessions that were active at one moment. `timings` has the latencies of commits and of
/// their stages, such as a storage node's disk flush, by name.
struct ActivityRecord {
  /// The start in seconds since the Unix epoch.
  var time: Int
  var samples = 0
  /// How often each kind of session was seen; two sessions with equal attributes in one sample count twice.
  var sessions: [ActiveSession: Int] = [:]
  var timings: [String: Timing] = [:]
}

/// A text file with one hour of an instance's per-second or per-minute records, to which only its creator appends.
///
/// The first line is `borealis-activity 1`. A line that begins with a tab defines a kind of session. The definitions
/// are numbered from 0, and have seven fields: the wait type, the wait event, the statement, the user, the database,
/// the application and the client. A tab precedes each field, in which `\t`, `\n` and `\\` are escapes. Any other line
/// is a record: `TIME SAMPLES`, then `SESSION:COUNT` and `TIMING:COUNT:NANOSECONDS` fields, where `SESSION` is the
/// number of a definition and `TIMING` is a key of `ActivityRecord.timings`. An incomplete last line is ignored.
struct ActivityFile {
  private static let header = "borealis-activity 1\n"
  private static let readBytesMax = 64 << 20

  /// The hour since the Unix epoch.
  let hour: Int
  /// The seconds that a record covers, 1 or 60.
  let period: Int
  let instance: String
  /// A random number that gives each `Writer` its own file, for example after a restart within the same hour.
  private var serial = UInt32.random(in: 0...(.max))

  init(hour: Int, period: Int, instance: String) { (self.hour, self.period, self.instance) = (hour, period, instance) }

  /// `HOUR.PERIOD.SERIAL.INSTANCE`.
  var name: String { "\(hour).\(period).\(serial).\(instance)" }

  /// Lists the files in a folder, and ignores everything else there.
  static func all(in folder: String) -> [ActivityFile] {
    Files.names(in: folder).compactMap { name in
      let parts = name.split(separator: ".", maxSplits: 3)
      guard parts.count == 4, let hour = UInt32(parts[0]), let period = UInt8(parts[1]), let serial = UInt32(parts[2])
      else { return nil }
      var file = ActivityFile(hour: Int(hour), period: Int(period), instance: String(parts[3]))
      file.serial = serial
      return file
    }
  }

  /// Adds the records whose time is in `times` to a profile.
  func read(_ times: Range<Int>, in folder: String, into profile: inout LoadProfile) {
    guard times.overlaps(hour * 3600..<(hour + 1) * 3600) else { return }
    let bytes = Files.bytes(of: folder + "/" + name, bytesMax: Self.readBytesMax)
    guard bytes.starts(with: Self.header.utf8) else { return }
    var (definitions, counts) = ([Range<Int>](), [[Int: Int]]())
    bytes.withUnsafeBufferPointer { buffer in
      guard let base = buffer.baseAddress else { return }
      var start = base + Self.header.utf8.count
      while let end = memchr(start, 10, buffer.count - (start - base))?.assumingMemoryBound(to: UInt8.self) {
        var line = FieldReader(at: start, end: end)
        if start.pointee == 9 {
          definitions.append(start - base..<line.end - base)
          counts.append([:])
        } else if let time = line.number(), times.contains(time) {
          Self.add(&line, at: profile.start(of: time), &counts, &profile)
        }
        start = UnsafePointer(end + 1)
      }
    }
    for (definition, counts) in zip(definitions, counts) where !counts.isEmpty {
      let fields = Self.fields(of: bytes[definition])
      guard fields.count == 7 else { continue }
      var session = ActiveSession(waitType: fields[0], waitEvent: fields[1], statement: fields[2])
      (session.user, session.database, session.application, session.client) = (
        fields[3], fields[4], fields[5], fields[6]
      )
      profile.sessions[session, default: [:]].merge(counts, uniquingKeysWith: +)
    }
  }
  private static func fields(of line: ArraySlice<UInt8>) -> [String] {
    line.withUnsafeBufferPointer { line in
      var (fields, field, index) = ([String](), [UInt8](), 1)
      while index < line.count {
        if line[index] == 9 {
          fields.append(String(decoding: field, as: UTF8.self))
          field = []
        } else if line[index] == 92, index + 1 < line.count {
          index += 1
          field.append(line[index] == 116 ? 9 : line[index] == 110 ? 10 : line[index])
        } else {
          field.append(line[index])
        }
        index += 1
      }
      return fields + [String(decoding: field, as: UTF8.self)]
    }
  }
  private static func add(
    _ line: inout FieldReader, at time: Int, _ counts: inout [[Int: Int]], _ profile: inout LoadProfile
  ) {
    guard let samples = line.number(), samples > 0, samples <= 3600 else { return }
    profile.samples[time, default: 0] += samples
    while line.at < line.end {
      if let session = line.number() {
        guard session < counts.count, let count = line.number(), count <= UInt32.max else { return }
        counts[session][time, default: 0] += count
      } else {
        let name = line.word()
        guard let count = line.number(), let nanoseconds = line.number() else { return }
        profile.timings[name, default: Timing()] += Timing(count: UInt64(count), nanoseconds: UInt64(nanoseconds))
      }
    }
  }

  /// Reads the fields of a line, each of which ends with one separator.
  private struct FieldReader {
    var at: UnsafePointer<UInt8>
    let end: UnsafePointer<UInt8>

    mutating func number() -> Int? {
      var (value, digits) = (0, 0)
      while at + digits < end, digits < 18, at[digits] &- 48 < 10 {
        value = value &* 10 &+ Int(at[digits] &- 48)
        digits &+= 1
      }
      guard digits > 0 else { return nil }
      at += digits + 1
      return value
    }
    mutating func word() -> String {
      let start = at
      while at < end, at.pointee != 58 { at += 1 }
      defer { at += 1 }
      return String(decoding: UnsafeBufferPointer(start: start, count: at - start), as: UTF8.self)
    }
  }

  /// Appends records to a new file.
  struct Writer {
    /// The total size of session definitions above which new sessions are stored with only their wait type and event.
    private static let definitionBytesMax = 4 << 20

    let file: ActivityFile
    private var numbers: [ActiveSession: Int] = [:]
    private var (bytes, definitionBytes) = (0, 0)

    init(_ file: ActivityFile) { self.file = file }

    /// Returns false if the record was not written, after which this writer must not be used again.
    mutating func append(_ record: ActivityRecord, in folder: String) -> Bool {
      var text = bytes == 0 ? ActivityFile.header : ""
      var fields = ["\(record.time) \(record.samples)"]
      for (session, count) in record.sessions { fields.append("\(number(of: session, defining: &text)):\(count)") }
      fields += record.timings.map { "\($0.key):\($0.value.count):\($0.value.nanoseconds)" }
      text += fields.joined(separator: " ") + "\n"
      let (path, creation) = (folder + "/" + file.name, bytes == 0 ? O_CREAT | O_EXCL : 0)
      let descriptor = open(path, O_WRONLY | O_APPEND | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | creation, 0o600)
      guard descriptor >= 0 else { return false }
      defer { close(descriptor) }
      guard lseek(descriptor, 0, SEEK_END) == bytes, write(descriptor, text, text.utf8.count) == text.utf8.count else {
        if bytes == 0 { unlink(path) }
        return false
      }
      bytes += text.utf8.count
      return true
    }
    private mutating func number(of session: ActiveSession, defining text: inout String) -> Int {
      if let known = numbers[session] { return known }
      let other = ActiveSession(waitType: session.waitType, waitEvent: session.waitEvent, statement: "(other)")
      if definitionBytes > Self.definitionBytesMax, session != other { return number(of: other, defining: &text) }
      let fields = [
        session.waitType, session.waitEvent, session.statement, session.user, session.database, session.application,
        session.client,
      ]
      let line = fields.flatMap { field -> [UInt8] in
        [9]
          + field.utf8.flatMap { byte -> [UInt8] in
            byte == 9 ? [92, 116] : byte == 10 ? [92, 110] : byte == 92 ? [92, 92] : [byte]
          }
      }
      text += String(decoding: line, as: UTF8.self) + "\n"
      definitionBytes += line.count
      numbers[session] = numbers.count
      return numbers.count - 1
    }
  }
}
