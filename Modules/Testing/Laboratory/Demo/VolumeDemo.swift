import ArgumentParser
import Borealis
import BorealisDemo
import Foundation

/// `borealis demo-volume`: runs a six-node volume under load, and fails a zone, another node and the writer.
struct VolumeDemoCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "demo-volume",
    abstract: "Watch a volume lose a zone and one more node under load, and recover.")

  @Option(help: "The directory in which to create temporary files, which are removed afterwards.") var directory =
    "/tmp"
  @Option(help: "The duration of each stage, in seconds.") var act = 2.5

  func run() throws {
    let work = try makeWorkDirectory(in: directory, "borealis-demo")
    defer { try? FileManager.default.removeItem(atPath: work) }
    let fleet = try StorageFleet.files(at: work)
    defer { fleet.stop() }
    var options = VolumeOptions()
    options.groupBytes = .mebibytes(64)
    var volume = try Volume.create(on: fleet, options: options)
    let load = VolumeDemoLoad(volume)
    let screen = VolumeDemoScreen(fleet: fleet, load: load)
    defer { load.stop() }
    func play(_ title: String, seconds: Double) { screen.play(title, seconds: seconds, volume: volume) }

    play("six copies in three zones, four clients committing", seconds: act)
    fleet.stopZone(ZoneID(2))
    play("zone c fails: 4 of 6 copies remain, and commits continue", seconds: act)
    fleet.stop(NodeID(1))
    play("one more node fails: 3 of 6 copies remain, so commits wait, but no data is lost", seconds: act)
    try fleet.start(NodeID(1))
    play("the node restarts: its copy catches up from its peers, and commits continue", seconds: act)
    try fleet.startZone(ZoneID(2))
    play("zone c recovers: its copies are repaired while clients commit", seconds: act)

    let old = volume
    let start = ContinuousClock.now
    volume = try Volume.open(on: fleet, options: options)
    let opening = (ContinuousClock.now - start).seconds
    load.moveTo(volume)
    play(
      "a new writer took over in \(note("%.0f ms", opening * 1000)): epoch \(old.epoch) is fenced, epoch \(volume.epoch) commits",
      seconds: act)
    let wasFenced = old.isFenced
    old.close()
    load.stop()

    let missing = try load.verify(on: volume)
    screen.close()
    print("")
    print(
      "\(load.acknowledged) commits acknowledged, \(missing) of them missing; the old writer is fenced: \(wasFenced ? "yes" : "no")"
    )
    print(screen.summary)
    print(
      """

      Try next:
        borealis sim --seeds 100        run the storage code in the deterministic simulator
        borealis bench volume --quick   compare the volume with the limits of this machine's disk
        borealis crash --times 50       kill real processes, and verify every acknowledged commit
      """)
    volume.close()
    if missing > 0 { throw ExitCode.failure }
  }
}
