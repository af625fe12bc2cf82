#if MySQL
  import BorealisDatabaseServer

  /// The cluster's metadata for a database, stored in a text file on the volume beside the data directory.
  struct DatabaseRecord: Equatable, Sendable {
    private static let header = "borealis-mysql 1"

    /// The release series of the server that has created the database, such as `8.4`.
    var series: String
    /// The `server_id` that all writers use until the next restore, clone or backtrack.
    var serverID: UInt32 = 0
    /// The volume on which the last writer ran.
    var volume: UInt64 = 0
    /// The number that identifies the last restore, clone or backtrack of that volume, or 0 if there was none.
    var generation: UInt64 = 0
    /// The installed version of the procedures and tables that the cluster adds (`SystemObjects`), or 0 before the
    /// database is set up.
    var setup = 0
    /// Whether the time zone tables have been filled, which an even `setup` indicates.
    var hasTimeZones: Bool { setup > 0 && setup.isMultiple(of: 2) }

    init(series: String) { self.series = series }
    init(_ text: String) throws(ServerError) {
      let lines = text.split(separator: "\n")
      func field(_ name: String) -> Substring {
        lines.first { $0.hasPrefix(name + " ") }?.dropFirst(name.count + 1) ?? ""
      }
      guard lines.first == Self.header[...], !field("series").isEmpty, let serverID = UInt32(field("server-id")),
        let volume = UInt64(field("volume")), let generation = UInt64(field("generation")),
        let setup = Int(field("setup"))
      else {
        throw ServerError(
          .unusableData, "the record of the database", "is damaged, or was written by a newer version of Borealis")
      }
      (series, self.serverID, self.volume) = (String(field("series")), serverID, volume)
      (self.generation, self.setup) = (generation, setup)
    }
    var text: String {
      "\(Self.header)\nseries \(series)\nserver-id \(serverID)\nvolume \(volume)\ngeneration \(generation)\nsetup \(setup)\n"
    }

    /// Returns whether the data was restored, cloned or backtracked since the last writer ran.
    ///
    /// The next writer then needs a new server identity. GTIDs consist of that identity and a counter, which continues
    /// from the restored state, so the writer would otherwise repeat GTIDs that were given to other transactions.
    ///
    /// The argument `generation` comes from the volume's origin. It is nil if the volume inherits no pages from a
    /// backup, for example because it has copied them all. Only `volume` is compared then.
    func isForked(volume: UInt64, generation: UInt64?) -> Bool {
      volume != self.volume || generation ?? self.generation != self.generation
    }
  }
#endif
