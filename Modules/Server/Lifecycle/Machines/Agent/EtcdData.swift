/// What a starting machine does with the data of its etcd member, which may be from before a rebuild of the service.
///
/// Such data must never meet the new members, which would accept its longer log.
enum EtcdData: Equatable {
  case keep
  /// The other machines have formed or will form a new etcd cluster, which this machine joins without its data.
  case discard
  /// No machine of another zone responds yet, so etcd could not have a majority anyway.
  case wait

  /// - Parameters:
  ///   - zone: The machine's zone.
  ///   - generation: The generation of its newest catalog replica when it started, or nil if it had none.
  ///   - reports: The recent reports of the machines.
  init(zone: String, generation: UInt32?, among reports: [MachineReport]) {
    let others: [MachineReport] = reports.filter { $0.machine.zone != zone }
    let latest: UInt32? = others.compactMap(\.replica).map(ServiceReplica.generation(ofVersion:)).max()
    switch (generation, latest) {
    case (nil, _): self = .keep
    case (_, nil): self = others.isEmpty ? .wait : .discard
    case (let own?, let latest?): self = latest > own ? .discard : .keep
    }
  }
}
