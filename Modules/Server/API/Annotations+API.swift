#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisParsing
  import Foundation

  extension Annotations {
    /// The tags in the form of RDS, sorted by key.
    var tagList: AWSValue {
      .list(tags.sorted { $0.key < $1.key }.map { ["Key": .string($0.key), "Value": .string($0.value)] })
    }
    /// A setting that the API stores with a resource, or `.null` if it is not set.
    subscript(attribute name: String) -> AWSValue {
      get { AWSValue(storedForm: attributes[name]) }
      set { attributes[name] = newValue.storedForm }
    }
    /// Adds or replaces tags within the limits of AWS.
    mutating func add(tags new: [String: String]) throws(LifecycleError) {
      for (key, value) in new {
        guard (1...128).contains(key.unicodeScalars.count), value.unicodeScalars.count <= 256,
          !key.lowercased().hasPrefix("aws:")
        else {
          throw LifecycleError(
            .invalidValue, nil,
            "The tag '\(key.prefix(128))' is invalid; use a key of 1 to 128 characters that does not begin with "
              + "'aws:', and a value of at most 256 characters.")
        }
      }
      tags.merge(new) { $1 }
      guard tags.count <= 50 else {
        throw LifecycleError(.invalidValue, nil, "A resource can have at most 50 tags; remove some of them.")
      }
    }
  }

  extension AWSRequest {
    /// Returns the request's `Tags`, which are a list of keys and values in RDS and a map in other services.
    func tags() throws -> [String: String] {
      let pairs = (self["Tags"].list ?? []).map { ($0["Key"].string ?? "", $0["Value"].string ?? "") }
      var checked = Annotations()
      try checked.add(tags: self["Tags"].object?.compactMapValues(\.string) ?? Dictionary(pairs) { $1 })
      return checked.tags
    }
  }

  extension Catalog {
    /// A resource that is stored as JSON in the catalog's `documents`, or `.null` if there is none.
    subscript(kind kind: String, key key: String) -> AWSValue {
      get { AWSValue(storedForm: documents[kind]?[key]) }
      set { documents[kind, default: [:]][key] = newValue.storedForm }
    }
  }

  extension AWSValue {
    /// The members of a structure of strings, such as a map of tags.
    var textMembers: [String: String] {
      get { object?.compactMapValues(\.string) ?? [:] }
      set { self = .object(newValue.mapValues(AWSValue.string)) }
    }

    fileprivate init(storedForm text: String?) {
      self = text.flatMap { try? JSONDecoder().decode(AWSValue.self, from: Data($0.utf8)) } ?? .null
    }
    fileprivate var storedForm: String? { self == .null ? nil : JSONText.encode(self, .escapingSlashes) }
  }
#endif
