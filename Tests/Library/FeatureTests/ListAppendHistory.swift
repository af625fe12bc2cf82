/// Checks transactions that read and append to lists for strict serializability.
///
/// Each appended number is unique, so the final lists reveal the order of all writes, and the place of each read.
///
/// Source: Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations" (2020).
struct ListAppendHistory: Sendable {
  enum Step: Sendable {
    case read(key: Int, [Int])
    case append(key: Int, Int)
  }
  /// A committed transaction, with the positions of its call and its return in one order of all events.
  struct Transaction: Sendable {
    let steps: [Step]
    let time: ClosedRange<Int>
  }
  var transactions: [Transaction] = []

  /// Returns the anomalies, given the lists after all transactions.
  func anomalies(final: [Int: [Int]]) -> [String] {
    var (writers, found) = ([Int: Int](), [String]())
    for (index, transaction) in transactions.enumerated() {
      for case .append(let key, let number) in transaction.steps {
        writers[number] = index
        let count = final[key, default: []].count { $0 == number }
        if count != 1 { found.append("\(number) was appended once, and is stored \(count) times") }
      }
    }
    found += final.values.joined().filter { writers[$0] == nil }.map { "\($0) is stored, but was not committed" }
    for case .read(let key, let list) in transactions.flatMap(\.steps) where !final[key, default: []].starts(with: list)
    {
      found.append("\(list) was read, but is no version of list \(key)")
    }
    guard found.isEmpty else { return found }
    return hasCycle(dependencies(final.mapValues { $0.compactMap { writers[$0] } }))
      ? ["the dependencies have a cycle"] : []
  }
  /// Returns the edges between transactions; the nodes after those of the transactions stand for moments.
  private func dependencies(_ writers: [Int: [Int]]) -> [(Int, Int)] {
    let (moment, end) = (transactions.count, transactions.map(\.time.upperBound).max() ?? 0)
    var edges = writers.values.flatMap { zip($0, $0.dropFirst()) } + (0..<end).map { (moment + $0, moment + $0 + 1) }
    for (index, transaction) in transactions.enumerated() {
      edges += [(moment + transaction.time.lowerBound, index), (index, moment + transaction.time.upperBound)]
      for case .read(let key, let list) in transaction.steps {
        let order = writers[key, default: []]
        if !list.isEmpty { edges.append((order[list.count - 1], index)) }
        if list.count < order.count { edges.append((index, order[list.count])) }
      }
    }
    return edges.filter { $0 != $1 }
  }
  private func hasCycle(_ edges: [(Int, Int)]) -> Bool {
    let successors = Dictionary(grouping: edges, by: \.0)
    var incoming = Dictionary(grouping: edges, by: \.1).mapValues(\.count)
    var free = successors.keys.filter { incoming[$0] == nil }
    while let node = free.popLast() {
      for (_, next) in successors[node, default: []] {
        incoming[next]? -= 1
        if incoming[next] == 0 { free.append(next) }
      }
    }
    return incoming.values.contains { $0 > 0 }
  }
}
