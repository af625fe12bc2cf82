import BorealisClusterDirectory
import BorealisSystem

/// The CPU, memory and disk usage of the machine and of one cluster's processes, between two readings of `/proc`.
package struct SystemSample: Sendable, Codable {
  package struct Process: Sendable, Codable {
    package let id: Int32
    package let parent: Int32
    /// The title of the process, or the name of its program.
    package let name: String
    /// The instance whose server it belongs to, or nil for the cluster's own process and its other descendants.
    package let instance: String?
    /// The share of all CPUs of the machine.
    package let cpuPercent: Double
    package let residentBytes: UInt64
  }

  package private(set) var processors = SystemInfo.processors
  /// The share of the CPU time by the names `user`, `nice`, `system`, `idle`, `wait`, `irq` and `steal`.
  package let cpuPercent: [String: Double]
  /// The load averages of 1, 5 and 15 minutes.
  package let loadAverages: [Double]
  /// The fields of `/proc/meminfo`.
  package let memoryKibibytes: [String: Int]
  package let uptimeSeconds: Int
  /// The size and the free space of the file system of the cluster's directory.
  package let (diskBytes, diskFreeBytes): (UInt64, UInt64)
  /// The processes by descending CPU usage.
  package let processes: [Process]

  /// The share of the CPU time that was spent neither idle nor waiting for I/O.
  package var busyPercent: Double { max(0, 100 - (cpuPercent["idle"] ?? 100) - (cpuPercent["wait"] ?? 0)) }
}

/// Samples the machine for several independent callers.
///
/// Each passes its own key, the *subject*, and gets the usage since the last sample with that key.
package final class SystemSampler: Sendable {
  private let readings = Guarded<[String: (reading: SystemReading, time: ContinuousClock.Instant)]>([:])

  package init() {}

  /// Returns the usage since the last call for `subject`, or nil if there was none in the last two minutes; blocks.
  package func sample(for subject: String, ofClusterIn directory: String) -> SystemSample? {
    readings.withLock { readings in
      readings = readings.filter { .now - $0.value.time < .seconds(120) }
      let old = readings.removeValue(forKey: subject)
      let new = readings.values.first { .now - $0.time < .milliseconds(300) } ?? (SystemReading(), .now)
      readings[subject] = new
      return old.map { new.reading.sample(since: $0.reading, ofClusterIn: directory) }
    }
  }
}

/// One reading of the counters in `/proc`; creating it blocks.
package struct SystemReading: Sendable {
  private struct Process {
    let name: String
    let parent: Int32
    /// The start time, which tells apart processes with the same ID, and the CPU time.
    let (start, ticks): (UInt64, UInt64)
    let residentPages: UInt64
  }
  /// The names of the CPU times in `/proc/stat`; `irq` occurs twice, so that hard and soft interrupts are summed.
  private static let timeNames = ["user", "nice", "system", "idle", "wait", "irq", "irq", "steal"]

  private let ticks: [UInt64]
  private var processes: [Int32: Process] = [:]

  package init() {
    ticks = Self.words(of: "/proc/stat").dropFirst().prefix(Self.timeNames.count).map { UInt64($0) ?? 0 }
    for id in Files.names(in: "/proc").compactMap({ Int32($0) }) {
      guard let text = Files.text(of: "/proc/\(id)/stat")?.utf8, let begin = text.firstIndex(of: 40),
        let end = text.lastIndex(of: 41)
      else { continue }
      // The text is split from the closing parenthesis of the name, so field N of proc(5) has the index N - 2.
      let fields = text[end...].split(separator: 32, maxSplits: 23)
      guard fields.count > 22 else { continue }
      func number(_ index: Int) -> UInt64 { UInt64(Substring(fields[index])) ?? 0 }
      processes[id] = Process(
        name: String(Substring(text[begin..<end].dropFirst())), parent: Int32(clamping: number(2)), start: number(20),
        ticks: number(12) + number(13), residentPages: number(22))
    }
  }

  /// Returns what has happened since an earlier reading; blocks.
  package func sample(since old: SystemReading, ofClusterIn directory: String) -> SystemSample {
    let rises = zip(old.ticks, ticks).map { Double($1 - min($0, $1)) }
    let total = max(1, rises.reduce(0, +))
    let memory = (Files.text(of: "/proc/meminfo") ?? "").split(separator: "\n").compactMap { line in
      let words = line.split(separator: " ")
      return words.count > 1 ? Int(words[1]).map { (String(words[0].dropLast()), $0) } : nil
    }
    var disk = statvfs()
    statvfs(directory, &disk)
    let found = members(ofClusterIn: directory).compactMap { id, instance in
      processes[id].map { new in
        let before = old.processes[id].flatMap { $0.start == new.start ? $0.ticks : nil } ?? 0
        return SystemSample.Process(
          id: id, parent: new.parent, name: Self.title(of: id) ?? new.name, instance: instance,
          cpuPercent: Double(new.ticks - min(before, new.ticks)) / total * 100,
          residentBytes: new.residentPages * UInt64(sysconf(Int32(_SC_PAGESIZE))))
      }
    }
    return SystemSample(
      cpuPercent: Dictionary(zip(Self.timeNames, rises.map { $0 / total * 100 }), uniquingKeysWith: +),
      loadAverages: Self.words(of: "/proc/loadavg").prefix(3).compactMap { Double($0) },
      memoryKibibytes: Dictionary(memory) { first, _ in first },
      uptimeSeconds: Self.words(of: "/proc/uptime").first.flatMap { Int($0.prefix { $0 != "." }) } ?? 0,
      diskBytes: UInt64(disk.f_blocks) * UInt64(disk.f_frsize),
      diskFreeBytes: UInt64(disk.f_bavail) * UInt64(disk.f_frsize),
      processes: found.sorted { ($0.cpuPercent, $0.residentBytes) > ($1.cpuPercent, $1.residentBytes) })
  }

  /// Returns the cluster's process and its descendants, each with the instance to which it belongs.
  ///
  /// A database server is recognized by the instance's folder in its command line, and its children belong to the same
  /// instance.
  private func members(ofClusterIn directory: String) -> [(id: Int32, instance: String?)] {
    guard case .held(let root) = ClusterLease.state(of: directory), let file = try? ClusterFile.load(from: directory)
    else { return [] }
    let (children, marker) = (Dictionary(grouping: processes.keys) { processes[$0]?.parent }, file.serverFolder(in: ""))
    var members: [(id: Int32, instance: String?)] = [(root, nil)]
    var next = 0
    while next < members.count, next <= processes.count {
      let (parent, instance) = members[next]
      for id in children[parent] ?? [] {
        let arguments = instance == nil ? Files.text(of: "/proc/\(id)/cmdline") ?? "" : ""
        let named = arguments.ranges(of: marker + "/").last.map { arguments[$0.upperBound...].prefix { $0 != "/" } }
        members.append((id, instance ?? named.map(String.init)))
      }
      next += 1
    }
    return members
  }
  /// Returns the title that PostgreSQL has given a process, which names its job or its client.
  private static func title(of id: Int32) -> String? {
    let title = (Files.text(of: "/proc/\(id)/cmdline") ?? "").prefix { $0 != "\0" }
    return title.hasPrefix("postgres: ") ? title.split(separator: " ").joined(separator: " ") : nil
  }
  private static func words(of path: String) -> [Substring] {
    (Files.text(of: path) ?? "").prefix { $0 != "\n" }.split(separator: " ")
  }
}
