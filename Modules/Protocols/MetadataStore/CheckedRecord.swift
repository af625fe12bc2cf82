import BorealisCore
import BorealisWire

/// A checksummed text record with lines of the form `name value`.
///
/// The first line is `version` with the format level. The last is `crc32c` with the hexadecimal checksum of all bytes
/// before that line.
package struct CheckedRecord: Sendable {
  private var fields: [(name: String, value: String)]
  /// The location of the record, for error messages.
  private var place = ""

  /// Creates a record; names have no blanks, and neither names nor values have line feeds.
  package init(_ fields: [(name: String, value: String)], formatLevel: Int = 1) {
    self.fields = [("version", "\(formatLevel)")] + fields
  }

  /// Reads a record that was found at `place`.
  ///
  /// - Throws: `.corrupt` if the checksum is missing or wrong, or if the format level is invalid or unsupported.
  package init(_ bytes: [UInt8], at place: String) throws(MetadataStoreError) {
    let marker = Array("crc32c ".utf8)
    guard let end = bytes.indices.last(where: { bytes[$0...].starts(with: marker) }) else {
      throw MetadataStoreError(.corrupt, "\(place) has no checksum")
    }
    let (body, sum) = (Array(bytes[..<end]), bytes[(end + marker.count)...].prefix(8))
    guard UInt64(String(decoding: sum, as: UTF8.self), radix: 16) == UInt64(CRC32C.checksum(body)) else {
      throw MetadataStoreError(.corrupt, "\(place) does not match its checksum; restore it from a copy")
    }
    self.place = place
    fields = String(decoding: body, as: UTF8.self).split(separator: "\n").compactMap { line in
      let parts = line.split(separator: " ", maxSplits: 1)
      return parts.count == 2 ? (String(parts[0]), String(parts[1])) : nil
    }
    let level = Int(clamping: try number("version"))
    guard level >= FormatLevel.first else { throw MetadataStoreError(.corrupt, "\(place) has no valid 'version'") }
    guard level <= FormatLevel.supported else {
      let (detail, advice) = FormatLevel.refusal(of: level, at: place)
      var error = MetadataStoreError(.corrupt, detail, advice: advice)
      error.unsupportedFormatLevel = level
      throw error
    }
  }

  /// The value of a field, or nil if there is none.
  package subscript(name: String) -> String? { fields.last { $0.name == name }?.value }

  /// The value of a field that has to be a decimal number.
  package func number(_ name: String) throws(MetadataStoreError) -> UInt64 {
    guard let value = self[name].flatMap({ UInt64($0) }) else {
      throw MetadataStoreError(.corrupt, "\(place) has no valid '\(name)'")
    }
    return value
  }

  /// The values of an optional field that has to be a list of decimal numbers, separated by commas.
  fileprivate func numbers(_ name: String) throws(MetadataStoreError) -> [UInt32] {
    let words = self[name]?.split(separator: ",") ?? []
    let values = words.compactMap { UInt32($0) }
    guard values.count == words.count else { throw MetadataStoreError(.corrupt, "\(place) has no valid '\(name)'") }
    return values
  }

  /// The record as it is stored.
  package var text: String {
    let body = fields.map { "\($0.name) \($0.value)\n" }.joined()
    return body + "crc32c \(hexadecimal(UInt64(CRC32C.checksum(Array(body.utf8))), digits: 8))\n"
  }
}

extension VolumeMetadata {
  /// Reads the metadata from its record.
  package init(_ record: CheckedRecord) throws(MetadataStoreError) {
    self.init(
      volume: VolumeID(try record.number("volume")), epoch: VolumeEpoch(UInt32(clamping: try record.number("epoch"))),
      pageSize: Int(clamping: try record.number("pageSize")),
      extentPages: Int(clamping: try record.number("extentPages")),
      groupPages: Int(clamping: try record.number("groupPages")), policy: record["policy"] ?? "",
      allocationLimit: try record.number("allocationLimit"))
    isBeingCreated = record["creating"] != nil
    formatLevel = Int(clamping: try record.number("version"))
    lostNodes = try record.numbers("lost").map { NodeID($0) }
  }

  /// The metadata as every store writes it.
  package var record: CheckedRecord {
    let fields = [
      ("volume", "\(volume.value)"), ("epoch", "\(epoch)"), ("pageSize", "\(pageSize)"),
      ("extentPages", "\(extentPages)"), ("groupPages", "\(groupPages)"), ("policy", policy),
      ("allocationLimit", "\(allocationLimit)"),
    ]
    // Release 0.5.0 and earlier ones ignore `lost`, and omit it when they write the record.
    let lost = lostNodes.isEmpty ? [] : [("lost", lostNodes.map { "\($0.value)" }.joined(separator: ","))]
    return CheckedRecord(fields + (isBeingCreated ? [("creating", "yes")] : []) + lost, formatLevel: formatLevel)
  }
}
