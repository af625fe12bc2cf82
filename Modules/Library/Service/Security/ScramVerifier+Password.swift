import BorealisCrypto
import Foundation

extension ScramVerifier {
  /// Returns whether a password fits, as it is or in the normal form that PostgreSQL hashes; blocks.
  func matches(_ password: String) -> Bool {
    matches(exactly: password)
      || !password.allSatisfy(\.isASCII) && matches(exactly: password.precomposedStringWithCompatibilityMapping)
  }
}
