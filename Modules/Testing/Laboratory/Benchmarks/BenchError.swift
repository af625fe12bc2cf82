import Foundation

/// A benchmark that could not be run.
struct BenchError: Error, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}

extension Duration {
  var seconds: Double { Double(components.seconds) + Double(components.attoseconds) * 1e-18 }
}

func note(_ format: String, _ arguments: any CVarArg...) -> String { String(format: format, arguments: arguments) }
