extension PlacementPlan {
  /// Gives up each rebuild of a copy that has not begun and never can, because fewer than two zones have the volume.
  ///
  /// That happens after the loss of all machines. `placeCopies` then finds that the volume has failed or is lost.
  func abandonImpossibleRebuilds(_ placement: inout ClusterPlacement) {
    let volume: String = placement.volume
    func state(on machine: String) -> MachineReport.Volume? { view.report(of: machine)?.volumes[volume] }
    let stuck: [String] = placement.rebuilding.filter { if case .failed? = state(on: $0) { true } else { false } }
    guard !stuck.isEmpty else { return }
    // A machine that does not respond may still have its copy.
    let holders: [String] = (placement.machines + placement.leaving).filter {
      !stuck.contains($0) && state(on: $0) != .missing
    }
    guard Set(holders.map { catalog.machine($0)?.zone }).count < 2 else { return }
    for name in stuck {
      let former: [String] = placement.leaving.filter { catalog.machine($0)?.zone == catalog.machine(name)?.zone }
      // The volume returns to a machine that it was leaving. Only the operator gives up one that does not respond.
      let kept: String? = former.first {
        holders.contains($0) && !(view.isLost($0) && catalog.machine($0)?.state == .removing)
      }
      if let kept, view.report(of: kept) == nil { continue }
      placement.machines = placement.machines.map { $0 == name ? kept ?? name : $0 }
      placement.rebuilding.removeAll { $0 == name }
      placement.leaving.removeAll(where: former.contains)
    }
  }
}
