import Borealis
import BorealisSystem

extension ClusterStatus.Security {
  /// The lines of `borealis status`.
  var lines: [String] {
    var lines: [String] = []
    if let key {
      let age = keyCheckedAt.map { (SystemClock.wallClock - min(SystemClock.wallClock, $0)) / 1_000_000_000 }
      lines.append("encrypted with \(key)" + (age.map { ", which last worked \($0) s ago" } ?? ""))
    }
    if let keyProblem { lines.append("  \(keyProblem)") }
    if let allowedNetworks {
      lines.append("clients may connect from " + (["the cluster's machines"] + allowedNetworks).joined(separator: ", "))
    }
    if isOpenToAllNetworks {
      lines.append("warning: clients may connect from all networks; restrict them with `borealis allow`")
    }
    if acceptsIAMTokens { lines.append("IAM database authentication is enabled") }
    if let nextPasswordRotation { lines.append("the next password rotation is at \(utc(nextPasswordRotation))") }
    if let previousPasswordExpires {
      lines.append("the previous password is valid until \(utc(previousPasswordExpires))")
    }
    return lines + (problems ?? []).map { "warning: \($0)" }
  }
}
