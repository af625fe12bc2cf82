#if S3
  import BorealisBackupSink
  import BorealisSystem
  import Foundation

  // Obtains credentials from the program that an AWS profile names in `credential_process`.
  extension AWSCredentialChain {
    private static let processSeconds: UInt64 = 60
    private static let errorMark = "--- standard error ---"
    /// A shell script that runs a command and, if that fails, prints `errorMark` and the command's standard error.
    ///
    /// `ChildProcess` merges both outputs, but they must be separated: standard output is JSON with secrets, so only
    /// standard error may appear in messages.
    private static let wrapper = """
      { said=$("$@" 2>&1 >&3); code=$?; } 3>&1
      [ $code = 0 ] || printf '\\n%s\\n%s\\n' '\(errorMark)' "$said"
      exit $code
      """

    func fromProcess(_ command: String, of name: String) throws(BackupSinkError) -> AWSLease {
      let origin = "the credential_process of the AWS profile '\(name)'"
      guard let words = Self.words(of: command) else { throw .credentials("\(origin) has an unclosed quote") }
      let environment = settings.environment.merging(["HOME": settings.home]) { $1 }
      let program = Program(
        path: "/bin/sh", arguments: ["-c", Self.wrapper, "sh"] + words,
        directory: Files.isExecutable(".") ? "." : "/", environment: environment.map { "\($0)=\($1)" })
      let lines = Guarded<[String]>([])
      let child: ChildProcess
      do throws(SystemError) {
        child = try ChildProcess(
          program, failing: SystemError.self,
          onLine: { line in lines.withLock { if $0.count < 1000 { $0.append(line) } } })
      } catch { throw .credentials("could not run \(origin): \(error)") }
      guard let ending = child.waitForEnd(milliseconds: Self.processSeconds * 1000) else {
        _ = child.whileRunning { ProcessTree.kill($0) }
        throw BackupSinkError(.unavailable, "", "\(origin) timed out after \(Self.processSeconds) s and was killed")
      }
      let output = lines.withLock { $0 }
      guard ending == .exited(0) else {
        let message = output.drop { $0 != Self.errorMark }.dropFirst().joined(separator: " ")
        throw .credentials("\(origin) \(ending)" + (message.isEmpty ? "" : ": \(message.suffix(300))"))
      }
      let keys = Self.object(Array(output.joined(separator: "\n").utf8))
      guard (keys["Version"] as? NSNumber)?.intValue == 1 else {
        throw .credentials("\(origin) did not print a JSON object with \"Version\": 1")
      }
      return try AWSLease(
        accessKey: keys["AccessKeyId"], secretKey: keys["SecretAccessKey"], token: keys["SessionToken"],
        expiry: keys["Expiration"], from: origin)
    }

    /// Splits a command at spaces outside quotes, and expands nothing; returns nil if a quote is not closed.
    private static func words(of command: String) -> [String]? {
      var (words, rest) = ([String](), command[...])
      var word: String?
      var quote: Character?
      while let character = rest.popFirst() {
        if character == "\\", let next = rest.first, quote == nil || quote == "\"" && "\"\\".contains(next) {
          word = (word ?? "") + String(rest.removeFirst())
        } else if character == quote {
          quote = nil
        } else if quote == nil, character == "\"" || character == "'" {
          (quote, word) = (character, word ?? "")
        } else if quote == nil, character.isWhitespace {
          if let finished = word.take() { words.append(finished) }
        } else {
          word = (word ?? "") + String(character)
        }
      }
      if let word { words.append(word) }
      return quote == nil ? words : nil
    }
  }
#endif
