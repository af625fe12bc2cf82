import Borealis

/// The request handlers of a product catalog, which any web framework can call, with a cache in front of the readers.
actor Catalog {
  struct Page: Sendable {
    let version: Int
    let html: String
  }
  private let cluster: Cluster
  private var cache = [Int: (page: Page, expires: ContinuousClock.Instant)]()
  private(set) var (hits, misses) = (0, 0)

  init(_ cluster: Cluster) { self.cluster = cluster }

  /// `GET /products/ID`, which asks a reader only if the cache has no current page.
  func show(_ id: Int) async throws -> Page? {
    if let (page, expires) = cache[id], .now < expires {
      hits += 1
      return page
    }
    misses += 1
    return try await store(cluster.reader.rows("SELECT * FROM product WHERE id = $1", id).first)
  }
  /// `PUT /products/ID/price`, which writes through the cache, so that the next request sees the change.
  func setPrice(_ id: Int, cents: Int) async throws -> Page? {
    let update = "UPDATE product SET cents = $1, version = version + 1 WHERE id = $2 RETURNING *"
    return try await store(cluster.writer.rows(update, cents, id).first)
  }
  /// `GET /search?below=CENTS`, which has too many variants to be cached.
  nonisolated func count(below cents: Int) async throws -> Int {
    try await cluster.reader.rows("SELECT count(*) FROM product WHERE cents < $1", cents)[0].get(0)
  }

  private func store(_ row: SQLRow?) throws -> Page? {
    guard let row else { return nil }
    let (id, cents): (Int, Int) = (try row.get("id"), try row.get("cents"))
    var page = Page(version: try row.get("version"), html: "<h1>Product \(id)</h1><p>\(cents) cents</p>")
    // A reader may lag, and must not replace a newer page with an older one.
    if let cached = cache[id]?.page, cached.version > page.version { page = cached }
    cache[id] = (page, .now + .seconds(5))
    return page
  }
}
