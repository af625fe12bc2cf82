#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisParsing
  import BorealisService
  import BorealisSystem

  /// Records the resource usage of each instance's machine and processes, like RDS Enhanced Monitoring.
  ///
  /// Each line of the file `os-metrics` in an instance's folder is a time in milliseconds, a space and a message in the
  /// JSON format of the CloudWatch log group `RDSOSMetrics`.
  struct EnhancedMonitoring: Sendable {
    static let intervals = [0, 1, 5, 10, 15, 30, 60]
    private static let (bytesMax, processesMax) = (8 << 20, 30)

    let service: LifecycleService

    /// Returns the monitoring interval in seconds: the instance's own if it is above 0, and otherwise its cluster's.
    ///
    /// A result of 0 means that the instance is not monitored.
    static func interval(of instance: InstanceRecord, in cluster: ClusterRecord) -> Int {
      [instance.annotations, cluster.annotations].compactMap { $0[attribute: "MonitoringInterval"].int }.first {
        $0 > 0
      } ?? 0
    }

    /// Records until the task is canceled.
    func run() async {
      var last: [String: Int] = [:]
      // The loop wakes in the middle of each second, so that timer jitter does not make `now` skip or repeat a second.
      while (try? await Task.sleep(for: .nanoseconds(1_500_000_000 - SystemClock.wallClock % 1_000_000_000))) != nil {
        let now = Int(SystemClock.wallClock / 1_000_000_000)
        var next: [String: Int] = [:]
        for cluster in service.catalog.clusters {
          for instance in cluster.instances {
            let (interval, old) = (Self.interval(of: instance, in: cluster), last[instance.id])
            guard interval > 0, service.state(of: cluster).status != .stopped else { continue }
            next[instance.id] = old
            guard old.map({ abs(now - $0) >= interval }) ?? true else { continue }
            next[instance.id] = now
            await onThread {
              guard let sample = service.systemSample(of: instance, in: cluster) else { return }
              let message = Self.message(sample, of: instance, in: cluster, at: now)
              Files.append(
                "\(now * 1000) \(message.json)", to: path(of: instance, in: cluster), bytesMax: Self.bytesMax)
            }
          }
        }
        last = next
      }
    }

    /// Returns the recorded messages of an instance with their times in milliseconds, the oldest first; blocks.
    ///
    /// The older messages are in the rotated file, whose name ends in `.1`.
    func events(of instance: InstanceRecord, in cluster: ClusterRecord) -> [(time: Int, message: ArraySlice<UInt8>)] {
      [".1", ""].flatMap { suffix -> [(Int, ArraySlice<UInt8>)] in
        let bytes = Files.bytes(of: path(of: instance, in: cluster) + suffix, bytesMax: 2 * Self.bytesMax)
        return bytes.split(separator: 10).compactMap { line -> (Int, ArraySlice<UInt8>)? in
          let digits = line.prefix { $0 != 32 }
          guard line.last == UInt8(ascii: "}"), let time = Int(String(decoding: digits, as: UTF8.self)) else {
            return nil
          }
          return (time, line.dropFirst(digits.count + 1))
        }
      }
    }
    func path(of instance: InstanceRecord, in cluster: ClusterRecord) -> String {
      // In a service on several machines, this code runs on the leader, which has only copies of the instances'
      // folders. It fetches them from the hosts and deletes them at a failover. The file is therefore kept directly in
      // the cluster's directory.
      guard service.options.machine == nil else { return "\(service.directory(of: cluster))/os-metrics-\(instance.id)" }
      return service.folder(of: instance, in: cluster) + "/os-metrics"
    }

    private static func message(
      _ sample: SystemSample, of instance: InstanceRecord, in cluster: ClusterRecord, at time: Int
    ) -> AWSValue {
      func rounded(_ number: Double) -> AWSValue { .double((number * 100).rounded() / 100) }
      func memory(_ names: KeyValuePairs<String, String>) -> AWSValue {
        .object(Dictionary(names.map { ($0.key, AWSValue(sample.memoryKibibytes[$0.value] ?? 0)) }) { $1 })
      }
      let own = sample.processes.filter { $0.instance ?? instance.id == instance.id }.prefix(processesMax).map {
        process -> AWSValue in
        [
          "id": AWSValue(Int(process.id)), "parentID": AWSValue(Int(process.parent)), "name": .string(process.name),
          "cpuUsedPc": rounded(process.cpuPercent), "rss": AWSValue(Int(process.residentBytes >> 10)),
          "memoryUsedPc": rounded(Double(process.residentBytes) / Double(SystemInfo.memoryBytes) * 100),
        ]
      }
      let (seconds, used) = (sample.uptimeSeconds, sample.diskBytes - min(sample.diskBytes, sample.diskFreeBytes))
      var message: AWSValue = [
        "version": 1, "engine": .string(InstalledEngine.rdsName(of: cluster.engine)),
        "instanceID": .string(instance.identifier),
        "instanceResourceID": .string(instance.id), "numVCPUs": AWSValue(sample.processors), "processList": .list(own),
      ]
      message["timestamp"] = .string(TimestampFormatter.dateAndTime(time, separator: "T") + "Z")
      message["uptime"] = "\(seconds / 86_400) days, \(TimestampFormatter.dateAndTime(seconds, offset: 0).suffix(8))"
      message["cpuUtilization"] = .object(
        sample.cpuPercent.merging(["total": sample.busyPercent]) { $1 }.mapValues(rounded))
      message["loadAverageMinute"] = .object(
        Dictionary(zip(["one", "five", "fifteen"], sample.loadAverages.map(rounded))) { $1 })
      message["memory"] = memory([
        "total": "MemTotal", "free": "MemFree", "cached": "Cached", "buffers": "Buffers", "active": "Active",
        "inactive": "Inactive", "dirty": "Dirty", "writeback": "Writeback", "mapped": "Mapped", "slab": "Slab",
      ])
      message["swap"] = memory(["total": "SwapTotal", "free": "SwapFree", "cached": "SwapCached"])
      let percent = rounded(Double(used) / Double(max(1, sample.diskBytes)) * 100)
      message["fileSys"] = [
        [
          "name": "data", "total": AWSValue(Int(sample.diskBytes >> 10)), "used": AWSValue(Int(used >> 10)),
          "usedPercent": percent,
        ]
      ]
      return message
    }
  }
#endif
