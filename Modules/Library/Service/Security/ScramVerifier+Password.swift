import BorealisCrypto
import Foundation

extension ScramVerifier {
  /// Returns whether a password matches, either unchanged or in the NFKC form that PostgreSQL's SASLprep hashes;
  /// blocks.
  func matches(_ password: String) -> Bool {
    matches(exactly: password)
      || !password.allSatisfy(\.isASCII) && matches(exactly: password.precomposedStringWithCompatibilityMapping)
  }
}
