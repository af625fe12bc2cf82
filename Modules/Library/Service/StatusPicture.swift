import Borealis
import Foundation

extension ClusterStatus {
  /// Whether the cluster runs a server engine, whose instances and endpoints have network addresses.
  private var isServed: Bool { instances.contains { $0.address != nil } || endpoints.contains { $0.address != nil } }
  private var hasVersions: Bool { instances.contains { $0.engineVersion != nil } }
  /// The status as `borealis status` prints it.
  package var picture: String {
    var lines = [
      "cluster \(identifier)   engine \(engine)   replication \(replication)   epoch \(epoch)   VDL \(vdl)   "
        + "protection groups \(groups)",
      "release \(release ?? FormatLevel.firstRelease)   format level \(formatLevel ?? FormatLevel.first)",
    ]
    if let certificateAuthority { lines.append("certificate authority \(certificateAuthority)") }
    lines += summaryLines + [""]
    let hasHosts = instances.contains { $0.host != nil }
    lines += table(
      [
        "instance", "role", "state", hasHosts ? "host" : "zone", "class", "tier", "connections", "commits", "queries",
        "lag", "read point",
      ]
        + (isServed ? ["address"] : []) + (hasVersions ? ["version"] : []),
      instances.map { instance in
        [
          instance.identifier, standbyOf == nil ? instance.role : "standby", instance.state.rawValue,
          instance.host ?? instance.zone, instance.size,
          "\(instance.tier)",
          "\(instance.connections) of \(instance.connectionsMax)", "\(instance.commits)", "\(instance.queries)",
          instance.lagMilliseconds.map { String(format: "%.1f ms", $0) } ?? "", instance.readPointText,
        ] + (isServed ? [instance.address ?? ""] : []) + (hasVersions ? [instance.engineVersion ?? ""] : [])
      })
    lines += pendingLines + ((definitionProblems ?? []) + (disabledActions ?? [])).map { "  \($0)" }
    for instance in instances {
      lines += [instance.databaseRestrictions, instance.indexProblems].flatMap { $0 ?? [] }.map { "  \($0)" }
      lines += (instance.differences ?? []).map { "  " + printable($0) }
    }
    lines += externalReplication.map { "  " + printable($0.statusLine) }
    lines += obsoleteProcesses.map { "  \($0)" }
    lines += (hostTroubles ?? []).map { "  \($0)" } + loadLines + (resources?.lines ?? [])
    lines += localCacheLines() + [""]
    let areRemote = nodes.contains { $0.address != nil }
    lines += table(
      ["storage node", "zone", "state", "segments", "used", "uncoalesced", "lag"] + (areRemote ? ["machine"] : []),
      nodes.map { node in
        [
          node.identifier, node.zone, node.isRunning ? "running" : isRetired(node) ? "retired" : "DOWN",
          "\(node.segments)",
          "\(ByteCount(node.diskUsedBytes ?? node.usedBytes))", node.uncoalescedBytes.map { "\(ByteCount($0))" } ?? "",
          node.lagRecords == 0 ? "" : "\(node.lagRecords) records",
        ] + (areRemote ? [node.address ?? ""] : [])
      })
    if let dataBytes, let free = freeDataBytes.map({ min($0, dataBytes) }) {
      let rest = free > 0 ? ", plus \(ByteCount(free)) of free pages" : ""
      lines.append(
        "  data size \(ByteCount(dataBytes - free))\(rest); each full copy stores it, compressed if possible")
    }
    lines += [scrubLine, sectorLine].compactMap(\.self)
    lines += copyLines.map { "  \($0)" }
    lines += ([writeQuorumProblem, recoveryProblem].compactMap(\.self) + indexMemoryProblems.map(\.message))
      .map { "  \($0)" }
    lines += nodes.filter { !isRetired($0) }.compactMap { node in node.trouble.map { "  \(node.identifier): \($0)" } }
    for node in nodes {
      guard let count = node.messagesMalformed, count > 0 else { continue }
      lines.append("  \(node.identifier): malformed messages rejected: \(count); compare the releases of all processes")
    }
    lines += fleetLines + regionLines + processLines + [""]
    lines += table(
      ["endpoint", "leads to"] + (isServed ? ["address"] : []),
      endpoints.map {
        [$0.name, $0.members.isEmpty ? "no instances" : $0.members.joined(separator: " ")]
          + (isServed ? [$0.address ?? ""] : [])
      })
    lines += connectionLines + (proxy.map { [""] + $0.lines } ?? [])
    if let backup { lines += [""] + backup.lines }
    if let more = security?.lines, !more.isEmpty { lines += [""] + more }
    if let underWay { lines += ["", "in progress:"] + underWay.map { "  \($0)" } }
    if let last = failovers.last {
      lines += [
        "", failovers.count == 1 ? "1 failover:" : "\(failovers.count) failovers; the most recent:", last.timeline,
      ]
    }
    return lines.joined(separator: "\n")
  }
  private var pendingLines: [String] {
    let lines = instances.compactMap { instance -> String? in
      let changes = (instance.pendingEngineVersion.map { ["version \($0)"] } ?? []) + (instance.pendingRestart ?? [])
      return changes.isEmpty
        ? nil : "  \(instance.identifier) waits for a restart to apply \(changes.joined(separator: ", "))"
    }
    return lines
      + (lines.isEmpty ? [] : ["  `borealis \(standbyOf == nil ? "patch" : "reboot")` applies these changes"])
  }
  /// The numbers of copies, the requested scrubs, and the damage that stays unrepaired.
  private var copyLines: [String] {
    var lines: [String?] = [redundancy?.fullCopiesProblem ?? redundancy?.fullCopiesSummary]
    if let redundancy, redundancy.availableCopies < redundancy.requiredCopies {
      let full = redundancy.availableFullCopies.map { ", \($0) of them with pages" } ?? ""
      lines.append("only \(redundancy.availableCopies) of \(redundancy.requiredCopies) copies are available\(full)")
    }
    for node in memberNodes {
      lines.append(node.unrepairedDamageProblem.map { "\(node.identifier) \($0)" })
      // The progress of an unverified node is part of its problem.
      guard node.isUnverified != true, let percent = node.fastScrubPercent else { continue }
      lines.append("\(node.identifier): the requested scrub is \(percent) % done")
    }
    return lines.compactMap(\.self)
  }
  private var sectorLine: String? {
    let names: String = nodes.filter { $0.sectorBytes ?? 0 > 512 }.map(\.identifier).joined(separator: ", ")
    guard !names.isEmpty else { return nil }
    return "  direct writes are off on \(names), which slows commits, because their sectors are larger than 512 bytes"
  }
  /// The scrubbing progress of the storage node whose last complete pass is the oldest.
  private var scrubLine: String? {
    let oldest = memberNodes.filter { $0.scrubPercent != nil }.max {
      ($0.scrubAgeSeconds ?? .max, $1.scrubPercent ?? 0) < ($1.scrubAgeSeconds ?? .max, $0.scrubPercent ?? 0)
    }
    guard let oldest, let percent = oldest.scrubPercent else { return nil }
    guard let age = oldest.scrubAgeSeconds else {
      return "  scrub: the first pass is \(percent) % done on the slowest node"
    }
    return
      "  scrub: the last pass ended \(duration(Double(age))) ago on the slowest node, the next is \(percent) % done"
  }
  private var processLines: [String] {
    guard let processes, !processes.isEmpty else { return [] }
    return [""]
      + table(
        ["process", "name", "release", "highest format level"],
        processes.map { [$0.kind, $0.name, $0.release, "\($0.highestFormatLevel)"] })
  }
  /// A table of each instance's capacity and usage, with a bar whose full width stands for its maximum capacity.
  private var loadLines: [String] {
    let rows = instances.compactMap { instance -> [String]? in
      guard let load = instance.load else { return nil }
      func cells(_ acu: Double) -> Int { Int((20 * min(1, acu / max(0.001, load.acuMax))).rounded(.up)) }
      let size = cells(load.acu)
      let share = max(
        load.processors / processors(of: instance, load),
        Double(load.memoryUsedBytes) / Double(max(1, instance.memoryBytes)))
      let used = min(size, Int((Double(size) * share).rounded()))
      return [
        instance.identifier, plain(load.acu), fixed(load.processors, 2), "\(ByteCount(load.memoryUsedBytes))",
        "\(ByteCount(load.workingSetBytes))",
        [("█", used), ("░", size - used), ("·", 20 - size)].map { String(repeating: $0, count: $1) }.joined(),
      ]
    }
    guard !rows.isEmpty else { return [] }
    return [""] + table(["instance", "ACU", "CPU", "memory", "working set", "█ in use  ░ size"], rows)
      + (readerScaling.map { ["  reader auto scaling: \($0)"] } ?? [])
  }
  private func processors(of instance: Instance, _ load: Load) -> Double {
    ((try? BuiltInScalers.capacity(named: instance.size)) as? ProvisionedScaler)?.initial.processors
      ?? max(0.125, InstanceCapacity(acu: load.acu).processors)
  }
}

extension ClusterStatus.Instance {
  /// A reader's read point, and the number of log records by which it is behind the writer.
  fileprivate var readPointText: String {
    guard let readPoint, let behind = readPointRecords else { return "" }
    return behind == 0 ? "\(readPoint)" : "\(readPoint), \(behind) behind"
  }
}

/// Returns the lines of a table whose columns fit their contents.
package func table(_ header: [String], _ rows: [[String]]) -> [String] {
  let widths = header.indices.map { i in ([header] + rows).map { $0[i].count }.max() ?? 0 }
  func line(_ cells: [String]) -> String {
    let padded = zip(cells, widths).map { $0 + String(repeating: " ", count: $1 - $0.count) }
    let text = "  " + padded.joined(separator: "   ")
    return String(text.reversed().drop { $0 == " " }.reversed())
  }
  return [line(header), line(widths.map { String(repeating: "-", count: $0) })] + rows.map(line)
}

extension BackupStatus {
  fileprivate var lines: [String] {
    var lines = ["backup \(place ?? "disabled")"]
    if place != nil {
      lines[0] += "   retention \(windowSeconds / 86400) d   \(ByteCount(bytes))   backlog \(ByteCount(backlogBytes))"
      if let earliest, let latest {
        let missing = gaps == 0 ? "" : ", with \(gaps) gap\(gaps == 1 ? "" : "s")"
        lines.append("  restorable \(utc(min(earliest, latest))) to \(utc(latest))\(missing)")
      } else if verifiedAt != nil, problems != nil || trouble != nil {
        lines.append("  nothing is known to be restorable")
      } else {
        lines.append("  nothing is restorable yet")
      }
    }
    if let givenUpBefore { lines.append("  the backups before \(utc(givenUpBefore)) were given up for lack of space") }
    if let fullCopyBytes { lines.append("  base backup in progress: \(ByteCount(fullCopyBytes)) written") }
    if let trouble { lines.append("  the backup is stalled: \(trouble)") }
    if let contentsVerifiedAt { lines.append("  all checksums verified since \(utc(contentsVerifiedAt))") }
    lines += ((problems ?? []) + (BackupCondition(self)?.objectProblems ?? [])).map { "  \($0)" }
    if let dependsOn, place != nil { lines.append("  this backup depends on \(dependsOn)") }
    if let origin { lines.append("  unchanged pages are read from \(origin)") }
    if let copiedBytes, let bytesToCopy {
      let part = Int(20 * copiedBytes / max(1, bytesToCopy))
      let bar = String(repeating: "█", count: part) + String(repeating: "░", count: 20 - part)
      lines.append("  copied \(bar) \(ByteCount(copiedBytes)) of \(ByteCount(bytesToCopy))")
    }
    return lines
  }
}

extension ExternalReplication {
  fileprivate var statusLine: String {
    guard state != .failed else { return failureMessage }
    guard let lagBytes, let lagMilliseconds else { return "\(title): \(state.rawValue)" }
    return
      "\(title): \(state.rawValue), \(String(format: "%.1f s", lagMilliseconds / 1000)) and \(ByteCount(lagBytes)) behind"
  }
}
