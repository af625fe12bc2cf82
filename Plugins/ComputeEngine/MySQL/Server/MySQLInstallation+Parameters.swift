#if MySQL
  import BorealisClusterModel

  extension MySQLInstallation {
    /// The parameters that a cluster sets for its writer, with their values for an instance of the given size.
    package func presetParameters(for capacity: InstanceCapacity) -> [String: String] {
      let settings = ServerSettings(flavor: flavor, isReader: false, bounds: capacity...capacity)
      return settings.defaults.merging(settings.fixed) { $1 }
    }
  }
#endif
