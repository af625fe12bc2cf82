/// A folder whose secrets and logs are encrypted if its file `secrets/data-key` holds a wrapped data key.
///
/// An encrypted text is one line that begins with the prefix `mark`. Any other text is plaintext, so an operator can
/// still write a password into its file. The process that runs a cluster *maintains* its folder: it keeps the wrapped
/// key in memory, and restores the key file if that is deleted or damaged. All calls block.
package struct SecretFolder: Equatable, Sendable {
  /// The name of the file with the wrapped data key.
  package static let keyName = "data-key"
  private static let mark = "borealis-encrypted-1:"
  /// The envelopes of the folders that this process maintains, by path.
  private static let maintained = Guarded<[String: [UInt8]]>([:])

  package let path: String
  package var keyPath: String { "\(path)/secrets/\(Self.keyName)" }

  package init(_ path: String) { self.path = path }

  /// Whether the folder has a data key.
  package var isEncrypted: Bool { isMaintained || Files.exists(keyPath) }
  /// Whether this process keeps the wrapped data key in memory.
  package var isMaintained: Bool { Self.maintained.withLock { $0[path] != nil } }

  /// Returns the wrapped data key, or nil if the folder has none.
  ///
  /// If the folder is maintained and the key file differs from the key in memory, the file is written again.
  package func envelope() throws(SystemError) -> [UInt8]? {
    let found = Files.text(of: keyPath).flatMap { [UInt8](hexDigits: $0.prefix { !$0.isNewline }) }
    if let known = Self.maintained.withLock({ $0[path] }) {
      // The key in memory stays usable if the write fails, and the next call writes it again.
      if found != known, Files.exists(path) { try? store(nil) }
      return known
    }
    guard found != nil || !Files.exists(keyPath) else {
      throw SystemError(.file, keyPath, "the file is damaged or cannot be read; check its owner, or restore it")
    }
    return found
  }
  /// Stores a wrapped data key durably, and keeps it in memory until `release()`.
  package func maintain(_ envelope: [UInt8]) throws(SystemError) { try store(envelope) }
  private func store(_ new: [UInt8]?) throws(SystemError) {
    try Self.maintained.withLock { maintained throws(SystemError) in
      guard let envelope = new ?? maintained[path] else { return }
      let text = envelope.hexDigits + "\n"
      if Files.text(of: keyPath) != text {
        try Files.makeDirectory(path + "/secrets", mode: 0o711)
        try Files.write(text, to: keyPath, mode: 0o600)
      }
      maintained[path] = envelope
    }
  }
  /// Stops maintaining the folder, and removes the plaintext files that were created for other programs.
  package func release() {
    guard Self.maintained.withLock({ $0.removeValue(forKey: path) }) != nil else { return }
    if Files.owner(of: memory) == geteuid() { Files.removeAll(memory) }
  }
  private func cipher() throws(SystemError) -> (any MessageCipher)? {
    guard let envelope = try envelope() else { return nil }
    return try ProcessKeys.cipher(of: envelope, at: keyPath)
  }

  // MARK: Texts

  /// Returns a text in encrypted form, or unchanged if the folder has no data key.
  package func sealed(_ text: String) throws(SystemError) -> String {
    try cipher().map { Self.seal(text[...], with: $0) + "\n" } ?? text
  }
  /// Returns the plaintext of `stored`, which was read from `file`; the path is used only in errors.
  package func opened(_ stored: String, from file: String) throws(SystemError) -> String {
    guard stored.hasPrefix(Self.mark) else { return stored }
    guard let text = try cipher().flatMap({ Self.open(stored.prefix { !$0.isNewline }, with: $0) }) else {
      throw SystemError(
        .file, file, "the file is damaged, or it was not encrypted with \(keyPath); restore both files from a copy")
    }
    return text
  }
  /// Returns the plaintext of a file, or nil if there is none.
  package func text(of file: String, bytesMax: Int = 1 << 20) throws(SystemError) -> String? {
    guard let stored = try Files.textIfPresent(of: file, bytesMax: bytesMax) else { return nil }
    return try opened(stored, from: file)
  }
  /// Replaces a file with the result of `sealed`, and lets only the file's owner read it; durable on return.
  package func write(_ text: String, to file: String) throws(SystemError) {
    try Files.write(try sealed(text), to: file, mode: 0o600)
  }
  /// Encrypts a file that was written as plaintext; a file that cannot be read is left as it is.
  package func encryptInPlace(_ file: String) throws(SystemError) {
    guard isEncrypted, let text = Files.text(of: file, bytesMax: 1 << 30), !text.hasPrefix(Self.mark) else { return }
    try write(text, to: file)
  }

  // MARK: Logs

  /// Returns lines as they are to be stored, which means encrypted one by one if the folder has a data key.
  package func sealed(lines: String) throws(SystemError) -> String {
    guard let cipher = try cipher() else { return lines }
    return lines.utf8.split(separator: 10).map { Self.seal(Substring($0), with: cipher) }.joined(separator: "\n")
  }
  /// Adds lines to a log like `Files.append`; they are lost if the key is not available.
  package func append(_ lines: String, to file: String, bytesMax: Int) {
    if let stored = try? sealed(lines: lines) { Files.append(stored, to: file, bytesMax: bytesMax) }
  }
  /// Returns the plaintext of stored lines, without encrypted lines that are incomplete or damaged.
  package func opened(lines: String) throws(SystemError) -> String {
    guard let cipher = try cipher() else { return lines }
    return lines.utf8.split(separator: 10).compactMap { bytes in
      let line = Substring(bytes)
      return (line.hasPrefix(Self.mark) ? Self.open(line, with: cipher) : String(line)).map { $0 + "\n" }
    }.joined()
  }
  private static func seal(_ text: Substring, with cipher: any MessageCipher) -> String {
    mark + cipher.seal(Array(text.utf8), context: "text").hexDigits
  }
  private static func open(_ line: Substring, with cipher: any MessageCipher) -> String? {
    [UInt8](hexDigits: line.dropFirst(mark.count)).flatMap { cipher.open($0, context: "text") }.map {
      String(decoding: $0, as: UTF8.self)
    }
  }

  // MARK: Files that other programs read

  /// The folder on tmpfs for secrets that other programs must read as plaintext, which keeps them off the disk.
  private var memory: String {
    let real = realpath(path, nil)
    defer { free(real) }
    let root = Files.owner(of: path) == 0 && Files.exists("/run") ? "/run" : "/dev/shm"
    return "\(root)/borealis-secrets-" + String(FNV.hash64(real.map { String(cString: $0) } ?? path), radix: 16)
  }
  /// Returns where a file below this folder is kept if it must be plaintext: on tmpfs if the folder is encrypted.
  package func plaintextPath(for file: String) -> String {
    isEncrypted ? memory + "/" + file.dropFirst(path.count + 1).replacing("/", with: "_") : file
  }
  /// Like `plaintextPath(for:)`, but also creates the folder on tmpfs if it is needed.
  package func preparePlaintextPath(for file: String) throws(SystemError) -> String {
    guard isEncrypted else { return file }
    let folder = memory
    guard mkdir(folder, 0o711) == 0 || errno == EEXIST, Files.owner(of: folder) == geteuid(), chmod(folder, 0o711) == 0
    else { throw SystemError(.file, folder, "the folder cannot be created, or belongs to another user; remove it") }
    return plaintextPath(for: file)
  }
}
