public import BorealisCluster
public import BorealisComputeEngine

extension ClusterEndpoint {
  /// Runs a statement, and decodes each row into a type whose properties are named after the columns.
  public func rows<T: Decodable>(
    as type: T.Type, _ sql: String, _ parameters: any SQLConvertible...
  ) async throws -> [T] {
    try await rows(sql, parameters: parameters).map { try $0.decode(type) }
  }
  /// Runs a statement whose interpolations are parameters, and decodes each row.
  public func rows<T: Decodable>(as type: T.Type, literal text: SQLText) async throws -> [T] {
    try await rows(literal: text).map { try $0.decode(type) }
  }
}

extension SQLConnection {
  /// Runs a statement, and decodes each row into a type whose properties are named after the columns.
  public func rows<T: Decodable>(
    as type: T.Type, _ sql: String, _ parameters: any SQLConvertible...
  ) async throws -> [T] {
    try await rows(sql, parameters: parameters.map(\.sqlValue)).map { try $0.decode(type) }
  }
  /// Runs a statement whose interpolations are parameters, and decodes each row.
  public func rows<T: Decodable>(as type: T.Type, literal text: SQLText) async throws -> [T] {
    try await rows(literal: text).map { try $0.decode(type) }
  }
}

extension SQLSession {
  /// Runs a statement, and decodes each row into a type whose properties are named after the columns.
  public func rows<T: Decodable>(
    as type: T.Type, _ sql: String, _ parameters: any SQLConvertible...
  ) throws -> [T] {
    try rows(sql, parameters: parameters).map { try $0.decode(type) }
  }
  /// Runs a statement whose interpolations are parameters, and decodes each row.
  public func rows<T: Decodable>(as type: T.Type, literal text: SQLText) throws -> [T] {
    try rows(literal: text).map { try $0.decode(type) }
  }
}
