#if API
  import Borealis
  import BorealisAWSProtocol

  // AWS SDKs retry after an HTTP status of 500 or more. These errors use 400, so that an SDK does not repeat a
  // statement that may have taken effect.
  extension AWSError {
    static func badRequest(_ message: String) -> AWSError { AWSError("BadRequestException", message, status: 400) }
    static func database(_ message: String) -> AWSError { AWSError("DatabaseErrorException", message, status: 400) }
    static func timeout(_ outcome: String) -> AWSError {
      AWSError("StatementTimeoutException", "The call has timed out. \(outcome)", status: 400)
    }
    static let resultTooLarge = AWSError(
      "UnsupportedResultException",
      "The result exceeds the size limit of 1 MiB. Select fewer rows or columns. If the statement changes data, check "
        + "whether it has taken effect.", status: 400)

    /// Returns the error of a server in the format of the Data API.
    static func database(_ error: SQLError) -> AWSError {
      guard !error.isOutcomeUnknown else {
        return database(
          "\(error.message). It is unknown whether the changes were committed. Check that before you repeat them.")
      }
      // The code is `SQLSTATE 42P01` for PostgreSQL and `SQLSTATE 42S02, error 1146` for MySQL.
      let code = error.engineCode.split { $0 == " " || $0 == "," }
      let number = code.count > 3 ? "; Error code: \(code[3])" : ""
      return database(error.message + number + (code.count > 1 ? "; SQLState: \(code[1])" : ""))
    }
  }
#endif
