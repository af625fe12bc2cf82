// Uses the products and the modules that Consumer does not import, from outside the package.
import Foundation

@main
enum Newcomer {
  static func main() async {
    // Whatever hangs ends here.
    Thread.detachNewThread {
      Thread.sleep(forTimeInterval: 120)
      print("newcomer: hangs")
      exit(1)
    }
    let directory = FileManager.default.temporaryDirectory.appending(path: "borealis-newcomer-\(UUID().uuidString)")
    var status: Int32 = 0
    do {
      try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
      // Its calls block, which the threads of tasks must not.
      try await withCheckedThrowingContinuation { (done: CheckedContinuation<Void, any Error>) in
        Thread.detachNewThread { done.resume(with: Result { try formerNames(directory.path) }) }
      }
      try await foundation()
      try postgreSQL(directory.path)
      #if WITH_TRAITS
        try await service()
      #endif
      print("newcomer: all is right")
    } catch {
      print("newcomer: WRONG \(error)")
      status = 1
    }
    try? FileManager.default.removeItem(at: directory)
    exit(status)
  }
}

struct Wrong: Error, CustomStringConvertible {
  let description: String
}

func demand(_ isRight: Bool, _ what: String) throws {
  if !isRight { throw Wrong(description: "it is not so that \(what)") }
}
