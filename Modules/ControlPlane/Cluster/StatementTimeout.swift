import BorealisComputeEngine

/// Runs `body`, and cancels it after `limit` unless that is nil.
///
/// If `body` succeeds despite the cancellation, or fails without knowing whether its statement has committed, that
/// result is passed on.
///
/// - Throws: `.engine` for any other failure after a timeout. The statement has then changed nothing, but the error is
///   not marked as retryable, because a retry would probably time out too.
func withStatementTimeout<T: Sendable>(
  _ limit: Duration?, _ body: @escaping @Sendable () async throws(SQLError) -> T
) async throws(SQLError) -> T {
  guard let limit else {
    do { return try await body() } catch { throw error.notingCancellation }
  }
  let work = Task { () async -> Result<T, SQLError> in
    do throws(SQLError) { return .success(try await body()) } catch { return .failure(error.notingCancellation) }
  }
  let clock = Task { () async -> Bool in
    do { try await Task.sleep(for: limit) } catch { return false }
    work.cancel()
    return true
  }
  let result = await withTaskCancellationHandler {
    await work.value
  } onCancel: {
    work.cancel()
  }
  clock.cancel()
  guard case .failure(let error) = result, await clock.value else { return try result.get() }
  if error.isOutcomeUnknown { throw error.stopped(by: .timeout) }
  throw SQLError(
    .engine, "the statement exceeded the timeout of \(limit) and was cancelled", engineCode: error.engineCode,
    sql: error.sql,
    instance: error.instance
  ).stopped(by: .timeout)
}
