import BorealisCrypto
import Foundation

extension ScramVerifier {
  /// Returns whether a password matches, either unchanged or normalized to Unicode's NFKC form; blocks.
  ///
  /// PostgreSQL normalizes a password in that way (SASLprep) before hashing it.
  func matches(_ password: String) -> Bool {
    matches(exactly: password)
      || !password.allSatisfy(\.isASCII) && matches(exactly: password.precomposedStringWithCompatibilityMapping)
  }
}
