import BorealisParsing
import BorealisSystem
import CBorealisTCP

/// The identity and the expiry date of an X.509 certificate.
package struct Certificate: Hashable, Sendable {
  /// The number of days before a certificate expires at which warnings begin.
  package static let warningDays = 90

  /// The common names of the subject and of the issuer.
  package let name: String, issuer: String
  /// The serial number in hexadecimal.
  package let serial: String
  /// The end of its validity, in seconds since 1970.
  package let expiry: Int64
  /// The certificate as PEM.
  package let text: String

  /// Returns the readable certificates of a PEM text, in order.
  package static func all(in text: String) -> [Certificate] {
    PEM.blocks("CERTIFICATE", in: text).compactMap { block in
      let empty = [CChar](repeating: 0, count: 128)
      var (name, issuer, serial, start, end) = (empty, empty, empty, Int64.min, Int64.max)
      guard borealis_tls_describe(block, &name, &issuer, &serial, &start, &end) != 0 else { return nil }
      return Certificate(
        name: String(terminated: name), issuer: String(terminated: issuer), serial: String(terminated: serial),
        expiry: end, text: block)
    }
  }

  /// Returns the number of certificates in the first revocation list of a PEM text.
  package static func revokedCount(in text: String) -> Int { Int(borealis_tls_revoked_count(text)) }

  /// Returns "has expired" or "expires within N days", or nil if more than `warningDays` days remain.
  ///
  /// `expiry` is in seconds since 1970.
  package static func warning(about expiry: Int64) -> String? {
    let days = ((Double(expiry) - Double(SystemClock.wallClock) / 1e9) / 86_400).rounded(.up)
    guard days <= Double(warningDays) else { return nil }
    return days > 0 ? "expires within \(Int(days)) day\(days == 1 ? "" : "s")" : "has expired"
  }
  /// Formats seconds since 1970 as a date and time in UTC.
  package static func date(_ seconds: Int64) -> String { TimestampFormatter.dateAndTime(Int(seconds)) + " UTC" }
}

/// The text format of keys, certificates and revocation lists.
package enum PEM {
  /// Returns the complete blocks whose label ends with `label`, such as `PRIVATE KEY` or `X509 CRL`.
  package static func blocks(_ label: String, in text: String) -> [String] {
    var (blocks, open) = ([String](), String?.none)
    for line in text.split(whereSeparator: \.isNewline) {
      if line.hasPrefix("-----BEGIN ") { open = line.hasSuffix(" \(label)-----") ? "" : nil }
      open?.append(line + "\n")
      if line.hasPrefix("-----END "), let block = open.take() { blocks.append(block) }
    }
    return blocks
  }
}

extension String {
  /// Decodes a buffer that a C function has filled.
  init(terminated text: [CChar]) {
    self.init(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
  }
}
