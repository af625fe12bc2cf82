#if API
  import Borealis
  import BorealisLifecycle

  extension MetricsPage.Family {
    static let machineUp = Self(name: "borealis_machine_up", help: "Whether the machine reports to the leader.")
    static let leader = Self(name: "borealis_machine_is_leader", help: "Whether the machine runs the leader.")
    static let machineInstances = Self(name: "borealis_machine_instances", help: "The instances on the machine.")
    static let machineFree = Self(name: "borealis_machine_disk_free_bytes", help: "The machine's free disk space.")
  }

  extension MetricsPage {
    /// Adds the machines of a service, whose findings have the same source as its events, which is `service`.
    mutating func addMachines(_ check: ServiceCheck) {
      for machine in check.status?.machines ?? [] {
        let labels: Labels = ["machine": machine.record.name, "zone": machine.record.zone]
        add(.machineUp, machine.responds, labels)
        add(.leader, machine.isLeader, labels)
        add(.machineInstances, machine.instances, labels)
        add(.machineFree, machine.freeBytes, labels)
        add(check.findings(of: machine), labels + ["cluster": "service"])
      }
    }
  }
#endif
