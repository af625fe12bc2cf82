#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisDatabaseServer

  extension MySQLEngine {
    /// Returns the accounts of a server.
    ///
    /// For a writer, the result includes the statements that reset the master user's password, if that is necessary. A
    /// restore or a backtrack can bring back an old password, which must be replaced before clients can connect.
    func accounts(of cluster: String, for role: InstanceRole) throws(ServerError) -> Accounts {
      var accounts = try self.accounts(of: cluster)
      guard role == .writer else { return accounts }
      let password = try directories.password(of: cluster)
      // After a backtrack, `kept` is the SQL that restores the password hashes from before the backtrack. `isNew` means
      // that the database may not have the stored password, whose text is empty if Borealis does not know it.
      if let kept = try directories.keptLogins(of: cluster) {
        accounts.masterReset = [kept]
      } else if password.isNew, !password.text.isEmpty {
        accounts.masterReset = accounts.masterStatements(password: password.text)
      }
      return accounts
    }
  }
#endif
