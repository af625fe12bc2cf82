import BorealisComputeEngine

/// The SQL syntax of a built-in engine.
typealias SQLDialect = StatementWords.Dialect

extension SQLDialect {
  /// Returns nil for an engine that is not built in, and does not wrap a built-in engine.
  init?(_ engine: any ComputeEngine) {
    switch engine.name {
    case "sqlite": self = .sqlite
    case "postgresql": self = .postgresql
    case "mysql", "mariadb": self = .mysql
    default:
      guard let wrapper = engine as? any WrappingEngine else { return nil }
      self.init(wrapper.base)
    }
  }
}
