import BorealisSystem
import BorealisTransport

/// A thread-safe buffer that holds received messages until its owner polls for them.
package final class Inbox: MessageReceiver {
  private let messages = Guarded<[[UInt8]]>([])

  package init() {}
  package func receive(_ bytes: [UInt8]) { messages.withLock { $0.append(bytes) } }
  package func take() -> [[UInt8]] {
    messages.withLock { messages in
      defer { messages = [] }
      return messages
    }
  }
}
