#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisDatabaseServer
  import BorealisLifecycle
  import BorealisMySQL
  import BorealisPostgreSQL
  import BorealisSystem
  import Foundation

  /// The cluster that a request of the Data API names, and the Secrets Manager entry with which it logs in.
  struct DataTarget: Sendable {
    private struct Credentials: Decodable {
      let username: String
      let password: String
    }
    /// The time for which a call waits for a cluster that resumes or fails over.
    private static let connectSeconds: UInt64 = 30

    let cluster: ClusterRecord
    let secret: Secret
    /// The database that the request names.
    private let database: String?
    private let service: LifecycleService

    var dialect: SQLDialect { cluster.engine == "postgresql" ? .postgreSQL : .mySQL }

    init(_ request: AWSRequest, service: LifecycleService) throws(AWSError) {
      let (catalog, arn) = (service.catalog, request["resourceArn"].string ?? "")
      let name = APIContext.resource(arn, type: "cluster", region: "")
      guard name.region == request.region else {
        throw .badRequest("resourceArn must be the ARN of a DB cluster in the Region \(request.region).")
      }
      guard let cluster = try? catalog.cluster(name.name, in: name.region) else {
        throw AWSError("HttpEndpointNotEnabledException", "The DB cluster \(arn) does not exist. Check resourceArn.")
      }
      guard cluster.annotations[attribute: "HttpEndpointEnabled"] == true else {
        throw AWSError(
          "HttpEndpointNotEnabledException", "HttpEndpoint is not enabled for resource \(arn). Call EnableHttpEndpoint."
        )
      }
      let id = request["secretArn"].string ?? ""
      guard let secret = catalog.secret(id, in: request.region), secret.deleted == nil else {
        throw AWSError("SecretsErrorException", "The secret \(id) does not exist or was deleted. Check secretArn.")
      }
      database = request["database"].string.flatMap { $0.isEmpty ? nil : $0 }
      guard database.map({ $0.unicodeScalars.count <= 64 && !$0.utf8.contains(0) }) ?? true else {
        throw .badRequest("The name of a database can have at most 64 characters and no zero byte.")
      }
      (self.cluster, self.secret, self.service) = (cluster, secret, service)
    }

    /// Connects to the writer as the secret's user, and waits while the cluster is not ready; blocks.
    func connect() throws(AWSError) -> any UserConnection {
      var login = try self.login(with: secret.version(labeled: Secret.current)?.string)
      let deadline = SystemClock.monotonic + Self.connectSeconds * 1_000_000_000
      while true {
        try checkState()
        let now = SystemClock.monotonic
        do { return try open(login, seconds: UInt32((max(deadline, now) - now) / 1_000_000_000) + 1) } catch {
          guard error.code == .unavailable else {
            // During a rotation, the database has the new password shortly before it becomes the current version.
            let latest: String? = service.catalog.secret(secret.arn, in: secret.region)?.versions.last?.string
            guard secret.isManaged, let next = try? self.login(with: latest), next.password != login.password else {
              throw .database(Self.withoutAddress(error))
            }
            login = next
            continue
          }
          guard SystemClock.monotonic < deadline else {
            throw AWSError(
              "DatabaseUnavailableException",
              "The writer of \(cluster.identifier) is not available, so nothing was run. Try again. (\(error.message))")
          }
          usleep(250_000)
        }
      }
    }

    private func login(with credentials: String?) throws(AWSError) -> UserLogin {
      let text = credentials ?? ""
      // Empty values and zero bytes are refused, because the client libraries would replace an empty value with one
      // from the environment, and truncate a value at a zero byte.
      guard let account = try? JSONDecoder().decode(Credentials.self, from: Data(text.utf8)),
        [account.username, account.password].allSatisfy({ !$0.isEmpty && !$0.utf8.contains(0) })
      else {
        throw AWSError(
          "InvalidSecretException",
          "The secret \(secret.name) must be a JSON object with the non-empty strings username and password.")
      }
      return UserLogin(
        host: cluster.writerAddress, port: cluster.port, authority: service.certificateAuthority,
        user: account.username, password: account.password,
        database: database ?? (dialect == .postgreSQL ? cluster.databaseName : nil))
    }

    private func checkState() throws(AWSError) {
      guard let state = service.catalog.cluster(id: cluster.id).map(service.state(of:)), !state.instances.isEmpty else {
        throw AWSError(
          "DatabaseNotFoundException", "The DB cluster \(cluster.identifier) has no DB instance. Create one first.")
      }
      guard [.stopping, .stopped, .deleting, .failed].contains(state.status) else { return }
      throw AWSError(
        "InvalidResourceStateException",
        "The DB cluster \(cluster.identifier) has the status \(state.status.rawValue), but it must be available.")
    }

    private func open(_ login: UserLogin, seconds: UInt32) throws(SQLError) -> any UserConnection {
      if dialect == .postgreSQL { return try PQUserConnection(login, application: "RDS Data API", seconds: seconds) }
      #if MySQL
        return try MySQLUserConnection(login, seconds: seconds)
      #else
        throw SQLError(.engine, "This build cannot connect to MySQL; build it with the trait MySQL")
      #endif
    }

    /// Removes the connection details that libpq puts before the server's error message.
    private static func withoutAddress(_ error: SQLError) -> SQLError {
      guard let start = error.message.firstRange(of: "FATAL:  ")?.upperBound else { return error }
      return SQLError(error.code, "FATAL: \(error.message[start...])", engineCode: error.engineCode)
    }
  }
#endif
