#if API
  import BorealisAWSProtocol

  extension AWSRequest {
    /// Returns the values of the request's `Filters` by name, and refuses a filter that is not in `names`.
    func filters(allowing names: [String]) throws -> [String: [String]] {
      var filters: [String: [String]] = [:]
      for filter in self["Filters"].list ?? [] {
        let (name, values) = (filter["Name"].string ?? "", filter["Values"].strings ?? [])
        guard names.contains(name) else {
          let advice = names.isEmpty ? "This operation has no filters." : "Use \(names.joined(separator: ", "))."
          throw AWSError("InvalidParameterValue", "Unrecognized filter name: \(name). \(advice)")
        }
        filters[name] = filters[name]?.filter(values.contains) ?? values
      }
      return filters
    }

    /// Returns the page of `items` that `MaxRecords` and `Marker` select, in the order of their unique keys.
    func page<Item>(
      _ items: [Item], as member: String, key: (Item) -> String, describe: (Item) throws -> AWSValue
    ) throws -> AWSValue {
      let count = self["MaxRecords"].int ?? 100
      guard (1...1000).contains(count) else {
        throw AWSError("InvalidParameterValue", "MaxRecords is \(count); specify a number from 1 to 1000.")
      }
      let marker = self["Marker"].string
      let rest = items.map { (key: key($0), item: $0) }.filter { entry in marker.map { entry.key > $0 } ?? true }
      let page = rest.sorted { $0.key < $1.key }.prefix(count)
      return [
        member: .list(try page.map { try describe($0.item) }),
        "Marker": AWSValue(rest.count > count ? page.last?.key : nil),
      ]
    }

    /// Returns a field of the request as text, or an empty string if it is absent.
    func requiredText(_ member: String) -> String { self[member].string ?? "" }
  }
#endif
