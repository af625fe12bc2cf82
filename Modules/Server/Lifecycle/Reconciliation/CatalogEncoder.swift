import BorealisParsing

/// Encodes successive versions of a catalog, and reuses the text of the clusters that have not changed.
struct CatalogEncoder: Sendable {
  private var records: [ClusterRecord] = []
  private var texts: [String] = []

  mutating func text(of catalog: Catalog) throws -> String {
    let positions: [String: Int] = Dictionary(records.indices.map { (records[$0].id, $0) }) { $1 }
    texts = try catalog.clusters.map { cluster in
      if let known = positions[cluster.id], records[known] == cluster {
        texts[known]
      } else {
        try JSONText.checked(cluster)
      }
    }
    records = catalog.clusters
    var rest: Catalog = catalog
    rest.clusters = []
    let (head, whole): (String, String) = (#"{"clusters":["#, try JSONText.checked(rest))
    precondition(whole.hasPrefix(head), "no key of the catalog may sort before `clusters`")
    return head + texts.joined(separator: ",") + whole.dropFirst(head.count) + "\n"
  }
}
