import BorealisSystem
import Foundation

/// Encrypts a text under a password with the `openssl` program: AES-256-CBC with a salted PBKDF2-SHA256 key.
///
/// The password and the text reach the program through its environment, which other users cannot read. All calls block.
enum SealedText {
  private static let cipher = "openssl enc -aes-256-cbc -pbkdf2 -iter 100000 -md sha256 -a -pass env:PASSWORD"

  /// Returns the encrypted text in Base64.
  static func seal(_ text: String, password: String) throws(SystemError) -> String {
    try run(#"printf %s "$INPUT" | \#(cipher)"#, Data(text.utf8).base64EncodedString(), password).joined(
      separator: "\n")
  }
  /// Returns the original text, or nil if the password is wrong or `sealed` is damaged.
  static func open(_ sealed: String, password: String) throws(SystemError) -> String? {
    let script = #"openssl version >/dev/null && printf '%s\n' "$INPUT" | \#(cipher) -d 2>/dev/null | fold -w 76"#
    return Data(base64Encoded: try run(script + " && echo", sealed, password).joined()).flatMap {
      $0.isEmpty ? nil : String(validating: $0, as: UTF8.self)
    }
  }

  private static func run(_ script: String, _ input: String, _ password: String) throws(SystemError) -> [String] {
    var program = Program(path: "/bin/sh", arguments: ["-c", script])
    program.environment = [
      "PATH=/usr/bin:/usr/local/bin:/opt/homebrew/bin:/bin", "LC_ALL=C", "INPUT=\(input)", "PASSWORD=\(password)",
    ]
    return try ChildProcess.run(program, milliseconds: 20_000, failing: SystemError.self)
  }
}
