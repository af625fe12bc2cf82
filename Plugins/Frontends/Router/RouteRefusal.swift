#if Router
  /// Tells one client, in the protocol of the database, why it gets no connection.
  ///
  /// The router calls it on one event loop, so it must not block.
  package protocol RefusalDialogue: AnyObject, Sendable {
    /// Consumes bytes from the client, and returns the reply and whether the connection is to be closed after it.
    ///
    /// The first call has the bytes that the client has sent so far, which may be none.
    func answer(_ bytes: [UInt8]) -> (reply: [UInt8], isOver: Bool)
  }

  extension Route {
    /// How a route refuses a client that is not allowed, or for which it has found no instance.
    package struct Refusal: Sendable {
      /// Prepares the dialogue with one client; if it returns nil, the connection is closed without a reason.
      package var dialogue: @Sendable () async -> (any RefusalDialogue)?
      /// Whether clients can try other hosts.
      ///
      /// If so, and the endpoint has had no instance for longer than `Route.waitMilliseconds`, new clients are refused
      /// after waiting for only one second. With the full wait, a client would reach its own timeout on every host, and
      /// never see the reason for the refusal.
      package var hasOtherHosts = false

      package init(dialogue: @escaping @Sendable () async -> (any RefusalDialogue)?) { self.dialogue = dialogue }
    }
  }
#endif
