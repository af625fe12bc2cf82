import Borealis
import BorealisModelServices
import Foundation

/// Finds help articles by their meaning, with an embedding model behind an OpenAI-compatible API.
///
///     Examples/SemanticSearch/run.sh                            # downloads and serves all-MiniLM-L6-v2
///     swift run --traits ModelServices SemanticSearch URL       # uses a server that you run
@main
struct SemanticSearch {
  static let articles = [
    "Reset a forgotten password", "Return an item and get a refund", "Track the delivery of an order",
    "Change the credit card for your subscription", "Delete your account and all personal data",
    "The battery drains too quickly", "Connect the speaker to a wireless network", "Opening hours of our stores",
  ]
  /// Each question shares no important word with the article that answers it.
  static let questions = [
    ("I can't log in", 0), ("I want my money back", 1), ("Where is my package?", 2), ("When do you close?", 7),
  ]

  static func main() async throws {
    #if S3
      guard CommandLine.arguments.count == 2 else {
        fail("Usage: SemanticSearch URL, such as http://127.0.0.1:8080/v1")
      }
      let cluster = try await Cluster.start(
        ClusterConfiguration("help") {
          Writer()
          InferenceModel("search", .openAI(CommandLine.arguments[1], model: "all-MiniLM-L6-v2"))
        })
      try await cluster.writer.execute("CREATE TABLE articles (title TEXT, embedding BLOB)")
      for title in articles { try await cluster.writer.execute("INSERT INTO articles (title) VALUES ($1)", title) }
      // All rows are sent in one request.
      try await cluster.writer.execute("UPDATE articles SET embedding = ml_embed('search', title)")

      for (question, expected) in questions {
        let best = try await cluster.writer.rows(
          "SELECT title, ml_similarity(embedding, ml_embed('search', $1)) AS score FROM articles ORDER BY 2 DESC LIMIT 2",
          question)
        print(question)
        for row in best {
          let score: Double = try row.get("score")
          let bar = String(repeating: "#", count: max(0, Int(score * 20))).padding(
            toLength: 14, withPad: " ", startingAt: 0)
          print(String(format: "  %.2f", score), bar, try row.get("title", as: String.self))
        }
        guard try best[0].get("title") == articles[expected] else { fail("The model has found another article.") }
      }
      await cluster.stop()
    #else
      fail("Run this example with --traits ModelServices.")
    #endif
  }
  static func fail(_ message: String) -> Never {
    FileHandle.standardError.write(Data((message + "\n").utf8))
    exit(1)
  }
}
