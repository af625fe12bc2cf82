import Borealis
import BorealisFoundation
import Foundation
import Testing

@Suite struct ExtremeDateTests {
  @Test(arguments: [1e13, -1e13, Double.infinity, -Double.infinity, Double.nan])
  func anExtremeDateIsANumberOfSeconds(seconds: Double) {
    guard case .real(let value) = Date(timeIntervalSince1970: seconds).sqlValue else {
      Issue.record("The value is not a number.")
      return
    }
    #expect(value == seconds || value.isNaN && seconds.isNaN)
  }
}
