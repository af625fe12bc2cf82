#if Router
  /// Parses DNS queries and encodes responses, for a server that has only A records.
  ///
  /// It follows RFC 1035 §4.1, RFC 2181 and, for EDNS, RFC 6891. A query must have exactly one question, whose name
  /// must not be compressed.
  enum DNSMessage {
    private enum ResponseCode: UInt8 {
      case noError = 0
      case formatError = 1
      case noSuchName = 3
      case notImplemented = 4
      case refused = 5
    }
    private static let typeA: UInt16 = 1
    private static let typeAny: UInt16 = 255
    private static let classInternet: UInt16 = 1
    private static let headerBytes = 12
    private static let nameBytesMax = 255

    struct Question: Equatable {
      /// Labels in lower case, without the root.
      var name: [String]
      var type: UInt16
      var recordClass: UInt16
      /// The offset of the first byte after the question.
      var end: Int
    }

    /// Returns the response to a query, or nil if the message has an incomplete header or is itself a response.
    ///
    /// The response uses EDNS if the query does.
    static func answer(to query: [UInt8], _ names: ClusterNames) -> [UInt8]? {
      guard var answer = plainAnswer(to: query, names) else { return nil }
      guard let question = question(in: query), let version = extensionVersion(in: query, after: question.end) else {
        return answer
      }
      // Only EDNS version 0 is supported. Other versions receive the response code BADVERS (16), whose low four bits
      // (0) are stored in the header, and whose upper bits (1) are stored in the OPT record.
      let isKnown = version == 0
      if !isKnown { answer = header(query, .noError, question: query[headerBytes..<question.end], answers: 0) }
      answer[11] = 1
      return answer + [0, 0, typeOptions, UInt8(datagramBytes >> 8), UInt8(datagramBytes & 0xFF), isKnown ? 0 : 1]
        + [0, 0, 0, 0, 0]
    }
    /// The type of the EDNS OPT record.
    private static let typeOptions: UInt8 = 41
    /// The advertised maximum UDP payload, which is small enough to avoid fragmentation (RFC 9715).
    private static let datagramBytes: UInt16 = 1232
    /// Returns the EDNS version of a query, or nil if the query does not use EDNS.
    private static func extensionVersion(in query: [UInt8], after end: Int) -> UInt8? {
      // The OPT record consists of the root name, type, size, extended code, version, flags and length. Resolvers send
      // no other record, so the OPT record is expected directly after the question.
      guard query[6...9].allSatisfy({ $0 == 0 }), query[10] == 0, query[11] > 0, query.count >= end + 11 else {
        return nil
      }
      return query[end] == 0 && query[end + 1] == 0 && query[end + 2] == typeOptions ? query[end + 6] : nil
    }
    private static func plainAnswer(to query: [UInt8], _ names: ClusterNames) -> [UInt8]? {
      guard query.count >= headerBytes, query[2] & 0x80 == 0 else { return nil }
      guard query[2] >> 3 & 0x0F == 0 else { return header(query, .notImplemented, question: nil, answers: 0) }
      guard query[4] == 0, query[5] == 1, let question = question(in: query) else {
        return header(query, .formatError, question: nil, answers: 0)
      }
      let asked = query[headerBytes..<question.end]
      guard question.recordClass == classInternet || question.recordClass == typeAny else {
        return header(query, .refused, question: asked, answers: 0)
      }
      // Most clients also query other record types, such as AAAA. Those queries must not advance the round robin over
      // the readers, or such a client would skip some readers.
      let wantsAddress = question.type == typeA || question.type == typeAny
      switch names.resolve(question.name, wantsAddress: wantsAddress) {
      case .notOurs: return header(query, .refused, question: asked, answers: 0)
      case .noSuchName: return header(query, .noSuchName, question: asked, answers: 0)
      case .addresses(let found):
        var bytes = header(query, .noError, question: asked, answers: UInt16(found.count))
        for address in found {
          bytes += [0xC0, UInt8(headerBytes), 0, UInt8(typeA), 0, UInt8(classInternet)]
          for shift in [24, 16, 8, 0] as [UInt32] { bytes.append(UInt8(truncatingIfNeeded: names.ttlSeconds >> shift)) }
          bytes += [0, UInt8(address.count)] + address
        }
        return bytes
      }
    }

    /// Returns the first question, or nil if it is malformed.
    static func question(in query: [UInt8]) -> Question? {
      var at = headerBytes
      var labels: [String] = []
      var total = 0
      while true {
        guard at < query.count else { return nil }
        let length = Int(query[at])
        at += 1
        if length == 0 { break }
        total += length + 1
        guard length < 64, total < nameBytesMax, at + length <= query.count else { return nil }
        labels.append(String(decoding: query[at..<at + length], as: UTF8.self).lowercased())
        at += length
      }
      guard at + 4 <= query.count else { return nil }
      return Question(
        name: labels, type: UInt16(query[at]) << 8 | UInt16(query[at + 1]),
        recordClass: UInt16(query[at + 2]) << 8 | UInt16(query[at + 3]), end: at + 4)
    }

    /// Encodes the header of an authoritative response without recursion, followed by the question if there is one.
    private static func header(
      _ query: [UInt8], _ code: ResponseCode, question: ArraySlice<UInt8>?, answers: UInt16
    ) -> [UInt8] {
      // The third byte sets QR and AA, and copies the opcode and RD from the query.
      var bytes = [query[0], query[1], 0x80 | query[2] & 0x78 | 0x04 | query[2] & 0x01, code.rawValue]
      bytes += [0, question == nil ? 0 : 1, UInt8(answers >> 8), UInt8(answers & 0xFF), 0, 0, 0, 0]
      return bytes + (question ?? [])
    }
  }
#endif
