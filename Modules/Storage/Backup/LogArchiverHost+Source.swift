import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

// Makes the backup of a clone self-contained, and reports which other backup it depends on until then.
extension LogArchiverHost {
  /// Reports the volume's history, and then maintains the copy of its source for as long as any state inherits from it.
  func maintainSource() async {
    guard settings.isOn else { return }
    if let (origin, source) = inherited, !origin.address.isEmpty {
      show(dependency: origin, source.history.place.address)
    }
    while run == nil {
      guard !Task.isCancelled else { return }
      await sleepJob("source", for: .milliseconds(100))
    }
    guard !Task.isCancelled else { return }
    await reportPosition(end: nil)
    guard volume.rawPagesInUse(of: Inheritance.firstReserved, from: 0) != nil else { return }
    var pause = settings.collectionInterval
    while !Task.isCancelled {
      do throws(BackupError) {
        if let history = run?.history, try await !checkSource(of: history) { return note(nil, of: "source") }
        note(nil, of: "source")
        pause = settings.collectionInterval
      } catch {
        // The retry backs off, because a failed copy may have read the whole source.
        pause = min(pause * 2, .seconds(1800))
      }
      await sleepJob("source", for: pause)
    }
  }
  /// Passes the history's identifier to `onPosition`, with the volume's last LSN if the writer has stopped.
  package func reportPosition(end: LSN?) async {
    guard let report = settings.onPosition else { return }
    let history = shown.withLock { $0.history }
    await onThread { report(history, end) }
  }

  /// Writes, repairs or deletes the copy of the source, and returns whether any state still inherits from the source.
  private func checkSource(of history: BackupHistory) async throws(BackupError) -> Bool {
    if let (origin, source) = inherited, origin.history != history.number {
      if try await history.copy(of: origin) == nil {
        show(dependency: origin, source.history.place.address)
        guard settings.copiesSource, !origin.isCopied, source.history.place.location != settings.place.location
        else { return true }
        do throws(BackupError) { try await history.storeCopy(of: origin, from: source, compresses: compresses) } catch {
          if !Task.isCancelled { note("could not copy the clone's source into its backup: \(error)", of: "source") }
          throw error
        }
      }
      shown.withLock { $0.dependsOn = nil }
      return true
    }
    // Objects that are announced for deletion count, because a new hold may still keep them.
    let map = ArchiveMap(try await history.sizes())
    guard map.stretches(upTo: map.head).contains(where: { !$0.bases.isEmpty }) else { return true }
    guard let origin = try await history.oldestOrigin(in: map) else {
      shown.withLock { $0.dependsOn = nil }
      try await history.deleteCopies()
      return false
    }
    if try await history.copy(of: origin) == nil {
      let scope = inherited == nil ? ", only for commits before all pages were copied" : ""
      show(dependency: origin, settings.places.address(of: origin, own: settings.place) + scope)
    } else {
      shown.withLock { $0.dependsOn = nil }
    }
    return true
  }
  private func show(dependency origin: VolumeOrigin, _ address: String) {
    shown.withLock { $0.dependsOn = "backup \(hexadecimal(origin.history, digits: 16)) in \(address)" }
  }
}
