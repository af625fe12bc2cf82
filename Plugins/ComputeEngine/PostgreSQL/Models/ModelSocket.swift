import BorealisComputeEngine
import BorealisCore
import BorealisModelEndpoint
import BorealisSystem

/// The Unix socket through which the extension `aws_ml` of one server calls machine learning models.
///
/// Only the server's OS user can connect. Each message is a 32-bit length followed by length-prefixed strings. A
/// request has the `ModelTask`, the model's name, the language of the input, the number of input values in a row, and
/// the values of all rows. A reply has an SQLSTATE, followed either by an error message or by a result and a confidence
/// for each row. A backend cancels its request by closing the connection.
final class ModelSocket: Sendable {
  /// The environment variable that tells the server the directory of the socket.
  static let variable = "BOREALIS_MODELS"
  static let name = "models.socket"
  private static let requestBytesMax = 256 << 20

  private let listener: Int32

  init(_ models: [InferenceModel], in directory: String, owner: ServiceUser?) throws(ServerError) {
    let (short, path) = (try SocketDirectory(directory), directory + "/" + Self.name)
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: "\(short.path)/\(Self.name)".utf8) }
    unlink(path)
    #if canImport(Glibc)
      let listener = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    #else
      let listener = socket(AF_UNIX, SOCK_STREAM, 0)
    #endif
    let isBound =
      withUnsafePointer(to: address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
          bind(listener, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
        }
      } == 0
    withExtendedLifetime(short) {}
    guard isBound, chmod(path, 0o600) == 0, (try? SystemFiles.give(path, to: owner)) != nil, listen(listener, 1024) == 0
    else {
      defer { close(listener) }
      throw ServerError(.file, path, "could not listen for calls of models: \(SystemFiles.reason())")
    }
    self.listener = listener
    _ = WorkerThread("model socket") { Self.accept(on: listener, models) }
  }
  deinit { shutdown(listener, Int32(SHUT_RDWR)) }

  private static func accept(on listener: Int32, _ models: [InferenceModel]) {
    defer { close(listener) }
    while true {
      let client = acceptConnection(listener)
      guard client >= 0 else {
        // `EINVAL` means that the socket was shut down. Other errors, such as a lack of descriptors, are temporary.
        if errno == EINVAL { return }
        usleep(10_000)
        continue
      }
      _ = fcntl(client, F_SETFD, FD_CLOEXEC)
      _ = WorkerThread("model call") {
        defer { close(client) }
        guard let request = read(from: client) else { return }
        var (reply, sent) = (encode(answer(request, models, client)), 0)
        while sent < reply.count {
          let count = reply[sent...].withUnsafeMutableBytes {
            send(client, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
          }
          guard count > 0 else { return }
          sent += count
        }
      }
    }
  }
  private static func answer(_ request: [String], _ models: [InferenceModel], _ client: Int32) -> [[UInt8]] {
    do throws(ModelError) {
      guard request.count >= 4, let task = ModelTask(rawValue: request[0]), let width = Int(request[3]), width > 0,
        (request.count - 4) % width == 0
      else { throw ModelError(.refused, "the task or the number of features is invalid") }
      let rows = stride(from: 4, to: request.count, by: width).map { Array(request[$0..<$0 + width]) }
      let outputs = try models.named(request[1]).call(task, language: request[2], rows: rows) {
        var closed = pollfd(fd: client, events: Int16(POLLIN), revents: 0)
        return poll(&closed, 1, 0) == 1
      }
      return [Array("00000".utf8)]
        + outputs.flatMap { output in
          guard case .sentiment(let sentiment) = output else { return [output.bytes, []] }
          return [output.bytes, Array("\(sentiment.confidence)".utf8)]
        }
    } catch { return [Array((error.code == .unsupported ? "42704" : "38000").utf8), Array("\(error)".utf8)] }
  }

  private static func read(from client: Int32) -> [String]? {
    func take(_ count: Int) -> [UInt8]? {
      var (bytes, done) = ([UInt8](repeating: 0, count: count), 0)
      while done < count {
        let received = bytes[done...].withUnsafeMutableBytes { recv(client, $0.baseAddress, $0.count, 0) }
        guard received > 0 else { return nil }
        done += received
      }
      return bytes
    }
    guard let length = take(4)?.reversed().reduce(0, { $0 << 8 | Int($1) }), length <= requestBytesMax else {
      return nil
    }
    return try? take(length)?.withUnsafeBytes { bytes in
      var (reader, texts) = (ByteReader(bytes, structure: "model request"), [String]())
      while reader.remaining > 0 { texts.append(String(decoding: try reader.counted(), as: UTF8.self)) }
      return texts
    }
  }
  private static func encode(_ values: [[UInt8]]) -> [UInt8] {
    var bytes: [UInt8] = [0, 0, 0, 0]
    for value in values { bytes.append(counted: value) }
    bytes.storeInteger(UInt32(clamping: bytes.count - 4), at: 0)
    return bytes
  }
}

private func acceptConnection(_ listener: Int32) -> Int32 { accept(listener, nil, nil) }
