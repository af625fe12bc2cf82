#if Etcd
  import Foundation

  /// A call of etcd's JSON gateway.
  ///
  /// Keys and values travel in Base64, so nothing in a body needs escaping.
  struct EtcdRequest {
    let path: String
    let body: String

    /// A linearizable read.
    static func read(_ key: String) -> EtcdRequest {
      EtcdRequest(path: "/v3/kv/range", body: #"{"key":"\#(encoded(key))"}"#)
    }

    /// A linearizable read that omits the value, and so only tests an etcd member.
    ///
    /// The member answers only while it is part of a majority with a leader.
    static func probe(_ key: String) -> EtcdRequest {
      EtcdRequest(path: "/v3/kv/range", body: #"{"key":"\#(encoded(key))","count_only":true}"#)
    }

    /// A compare-and-swap, in which nil for `old` requires that the key does not exist.
    ///
    /// It compares the key's value and not its etcd revision. If etcd loses its data, it reuses revision numbers, so an
    /// equal revision would not prove that the value is unchanged.
    static func swap(_ key: String, from old: String?, to new: String) -> EtcdRequest {
      let key = #""key":"\#(encoded(key))""#
      let target = old.map { #""target":"VALUE","value":"\#(encoded($0))""# } ?? #""target":"VERSION","version":"0""#
      let put = #"{"request_put":{\#(key),"value":"\#(encoded(new))"}}"#
      return EtcdRequest(
        path: "/v3/kv/txn", body: #"{"compare":[{\#(key),"result":"EQUAL",\#(target)}],"success":[\#(put)]}"#)
    }

    /// Deletes all keys that begin with `folder` and a slash, after which the digit 0 sorts.
    static func delete(folder: String) -> EtcdRequest {
      let range: String = #"{"key":"\#(encoded(folder + "/"))","range_end":"\#(encoded(folder + "0"))"}"#
      return EtcdRequest(path: "/v3/kv/deleterange", body: range)
    }

    private static func encoded(_ text: String) -> String { Data(text.utf8).base64EncodedString() }
  }

  /// A successful response from etcd, which omits fields that are empty or false.
  struct EtcdAnswer: Decodable {
    struct Entry: Decodable { let value: Data? }
    struct Header: Decodable {
      private enum CodingKeys: String, CodingKey { case revision, member = "member_id" }
      /// The revision of etcd's data, or nil in a response about etcd's membership.
      let revision: String?
      let member: String?
    }

    /// The header is required, so that `{}` from an unrelated server is not mistaken for a missing key.
    let header: Header
    let kvs: [Entry]?
    let succeeded: Bool?
    let members: [EtcdMembership.Member]?

    /// Reads the body that came with an HTTP status.
    static func of(status: Int, body: Data) -> Result<EtcdAnswer, EtcdFailure> {
      struct Refusal: Decodable {
        let code: Int
        let message: String
      }
      if status == 200, let answer = try? JSONDecoder().decode(EtcdAnswer.self, from: body),
        UInt64(answer.header.revision ?? answer.header.member ?? "") != nil
      {
        return .success(answer)
      }
      let refusal = try? JSONDecoder().decode(Refusal.self, from: body)
      let message = refusal?.message ?? String(decoding: body.prefix(200), as: UTF8.self)
      let line = String(String.UnicodeScalarView(message.unicodeScalars.prefix(200).filter { $0.value >= 32 }))
      // These are gRPC status codes. Every member would reject an invalid argument (3), a missing permission (7) or a
      // missing login (16). Code 8 means either a full database or an overloaded member, so the message decides.
      let isFull = refusal?.code == 8 && message.contains("space exceeded")
      let advice = isFull ? "; free some space in etcd, and run `etcdctl alarm disarm`" : ""
      return .failure(
        EtcdFailure(
          reason: "unexpected response with HTTP status \(status): '\(line)'\(advice)",
          isFinal: isFull || [3, 7, 16].contains(refusal?.code ?? 0)))
    }
  }

  /// Why a member has not served a request.
  struct EtcdFailure: Error {
    let reason: String
    /// Whether every other member would also reject the request, for example because it is invalid or etcd is full.
    var isFinal = false
  }
#endif
