#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer

  extension MySQLServer: InspectableServer {
    func inspect(_ queries: [String]) throws(SQLError) -> [[SQLRow]] {
      try queries.map { sql throws(SQLError) in try admin.query(sql) }
    }
  }
#endif
