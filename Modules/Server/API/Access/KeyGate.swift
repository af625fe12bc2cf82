#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisService
  import BorealisSystem

  /// Performs the requests of a limited key that its scope permits.
  struct KeyGate: AWSGate {
    let key: LimitedKey
    let service: LifecycleService

    var secret: String { key.secret }

    func perform(_ operation: AWSOperation, _ request: AWSRequest) async throws -> AWSValue {
      var limited: AWSRequest = request
      let first: KeyScope = scope(in: service.catalog)
      if let refusal = first.refusal(of: operation.name, in: operation.service, request) { throw refusal }
      limited.limits = first
      // The decision is repeated atomically with the change, because another request may have renamed a resource or
      // created a branch in between.
      let late: Guarded<AWSError?> = Guarded(nil)
      let review: LifecycleService.Review = .init { (before: Catalog, after: inout Catalog) in
        let current: KeyScope = scope(in: before)
        if let refusal = current.refusal(of: operation.name, in: operation.service, request) {
          late.withLock { $0 = refusal }
          throw refusal
        }
        current.claimNewBranches(in: &after)
      }
      do {
        return try await LifecycleService.$review.withValue(review) { try await operation.handler(limited) }
      } catch {
        if let refusal = late.withLock({ $0 }) { throw refusal }
        throw error
      }
    }

    private func scope(in catalog: Catalog) -> KeyScope {
      KeyScope(key: key, catalog: catalog) { [service] in service.state(of: $0).instances.map(\.record) }
    }
  }
#endif
