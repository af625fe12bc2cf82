import ArgumentParser
import Foundation

/// `borealis-lab bench mysql`.
struct BenchMySQLCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "mysql", abstract: "Compare a MySQL or MariaDB cluster with servers on local directories.",
    discussion: """
      This command runs the installed sysbench (oltp_write_only and oltp_read_write) against four configurations in \
      turn: a cluster with six copies on files, a plain server (-local), a source with five semi-synchronous replicas \
      of which three must acknowledge (-semisync), and the same with sync_relay_log=1 (-same-durability). All use the \
      same disk and buffer pool size. MariaDB cannot wait for more than one replica, so it is compared only with the \
      plain server. Ctrl-C stops all servers and removes their files.

      The names of the comparisons begin with write-only and read-write. The other benchmarks are failover-planned, \
      failover-crash, reader-lag and reader-add.

      The benchmark deployed-write-only starts clusters with `borealis up` and its default settings, with storage in \
      one process and in three node processes with TLS. It compares both with a plain server, with two \
      semi-synchronous replicas and with five, and reports the CPU time, network bytes and disk bytes of the whole \
      machine for each transaction.

      The benchmarks named sustained- run such a cluster on three node processes, and then a source with two \
      replicas, each alone. They measure minutes of oltp_write_only and random reads on data that exceeds the buffer \
      pool, with the disk writes and the disk space until all deferred work is done.

      The benchmarks named large- require root, and run only if --only selects them. They limit the memory of each \
      machine of the same two deployments, and measure random reads and scans with and without the local cache, reads \
      with limited IOPS, and ten minutes of oltp_write_only.
      """)

  @OptionGroup var common: BenchOptions
  @Option(help: "The engine: mysql or mariadb.") var engine = "mysql"
  @Option(help: "The duration of each sysbench run, in seconds. Each configuration gets two runs.") var seconds = 30
  @Option(help: "The number of sysbench clients.") var clients = 32
  @Option(help: "The number of failovers of each kind, and of new readers.") var runs = 5
  @Option(help: "The database size for reader-add, in GiB. It requires about nine times as much free disk space.")
  var gibibytes = 5
  @Option(help: "The number of rounds of the deployed- and sustained- benchmarks, which report medians.")
  var rounds = 3
  @Option(help: "The duration of the transactions in the sustained- benchmarks, in seconds.") var sustainedSeconds = 240
  @Option(help: "The number of rows in the sustained- benchmarks. A million take 240 MB.") var sustainedRows = 6_400_000
  @OptionGroup var large: LargeOptions

  func validate() throws {
    guard ["mysql", "mariadb"].contains(engine) else { throw ValidationError("--engine must be mysql or mariadb") }
    guard (1...86_400).contains(seconds) else { throw ValidationError("--seconds must be from 1 to 86400") }
    guard (1...128).contains(clients) else { throw ValidationError("--clients must be from 1 to 128") }
    guard (1...1024).contains(gibibytes) else { throw ValidationError("--gibibytes must be from 1 to 1024") }
    guard sustainedSeconds > 0, sustainedRows >= 1000 else {
      throw ValidationError("--sustained-seconds must be at least 1, and --sustained-rows at least 1000")
    }
    guard runs > 0, rounds > 0 else { throw ValidationError("--runs and --rounds must be at least 1") }
  }
  func run() throws {
    #if MySQL
      try common.run(MySQLBenchmarks(self).all, leavingOut: LargeComparison.names)
    #else
      throw ValidationError("this program was built without the trait MySQL; build it with `make tool`")
    #endif
  }
}
