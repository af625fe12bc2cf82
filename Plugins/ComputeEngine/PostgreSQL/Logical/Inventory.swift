import BorealisComputeEngine

/// How to list the objects of one kind, such as the policies of a database.
struct ObjectKind {
  struct Property {
    /// What messages call the property.
    let label: String
    /// The SQL of its value.
    ///
    /// A list has one element on each line.
    let value: String
    let form: Inventory.Form

    init(_ label: String, _ value: String, _ form: Inventory.Form = .shown) {
      (self.label, self.value, self.form) = (label, value, form)
    }
  }
  /// The SQL of an object's name, such as "the policy own of public.notes".
  ///
  /// Kinds can add properties to one name.
  let name: String
  /// The `FROM` and `WHERE` clauses.
  let source: String
  var properties: [Property]

  init(_ name: String, from source: String, _ properties: [Property]) {
    (self.name, self.source, self.properties) = (name, source, properties)
  }
  func without(_ labels: String...) -> ObjectKind {
    ObjectKind(name, from: source, properties.filter { !labels.contains($0.label) })
  }
  var query: String {
    let values: [String] = properties.map {
      let text: String = "coalesce((\($0.value))::text, '')"
      return $0.form == .shown ? Self.unquoted(text) : text
    }
    return "SELECT \(([Self.unquoted(name)] + values).joined(separator: ", ")) FROM \(source)"
  }
  /// Returns the SQL of a text without the quotes around keywords, because each major version has other keywords.
  static func unquoted(_ text: String) -> String {
    #"regexp_replace((\#(text)) COLLATE "C", '(?<!")"([a-z_][a-z0-9_]*)"(?!")', '\1', 'g')"#
  }
  /// Returns the SQL of a list with the values of a query.
  static func list(_ query: String) -> String { "array_to_string(ARRAY(\(query)), chr(10))" }
}

/// The objects of a server with their properties, in a form that is the same in all major versions.
struct Inventory: Equatable {
  enum Form: Equatable {
    case shown
    /// The value is long or can contain a password, so that no message has it.
    case hidden
    /// The value is SQL that creates a temporary object. Texts that differ can still have the same meaning.
    case definition
  }
  struct Value: Equatable {
    let text: String
    let form: Form
  }
  /// The properties of each object by their labels.
  var objects: [String: [String: Value]] = [:]

  /// Returns the differences in the order of the objects' names.
  func differences(from other: Inventory) -> [ObjectDifference] {
    Set(objects.keys).union(other.objects.keys).filter { objects[$0] != other.objects[$0] }.sorted().flatMap {
      (name: String) -> [ObjectDifference] in
      guard let own = objects[name], let others = other.objects[name] else {
        return [ObjectDifference(name: name, kind: objects[name] == nil ? .onlyInTarget : .onlyInSource)]
      }
      return Set(own.keys).union(others.keys).sorted().compactMap { (label: String) -> ObjectDifference? in
        let (left, right): (String, String) = (own[label]?.text ?? "", others[label]?.text ?? "")
        guard left != right, let form = (own[label] ?? others[label])?.form else { return nil }
        return ObjectDifference(
          name: label.isEmpty ? name : "the \(label) of \(name)", kind: .values(left, right, form))
      }
    }
  }
}

/// An object that only one of two servers has, or one of its properties that differs.
struct ObjectDifference: Equatable {
  enum Kind: Equatable {
    case onlyInSource, onlyInTarget
    case values(String, String, Inventory.Form)
    /// The values could not be compared, for this reason.
    case unknown(String)
  }
  let name: String
  let kind: Kind

  func description(source: String, target: String) -> String {
    switch kind {
    case .onlyInSource: return "only \(source) has \(name)"
    case .onlyInTarget: return "only \(target) has \(name)"
    case .unknown(let reason): return "\(name) cannot be compared, because \(reason)"
    case .values(let own, let other, .shown):
      let (left, right): ([Substring], [Substring]) = (own.split(separator: "\n"), other.split(separator: "\n"))
      // Of two lists, only the elements that differ are shown, unless only their order does.
      let common: Set<Substring> = Set(left) == Set(right) ? [] : Set(left).intersection(right)
      let sides: [String] = [(source, left), (target, right)].compactMap { (title: String, lines: [Substring]) in
        let text: String = lines.filter { !common.contains($0) }.joined(separator: ", ")
        guard !text.isEmpty else { return common.isEmpty ? "\(title): none" : nil }
        return "\(common.isEmpty ? "" : "only ")\(title): \(text.prefix(200))\(text.count > 200 ? "…" : "")"
      }
      return "\(name) differs (\(sides.joined(separator: "; ")))"
    case .values: return "\(name) differs"
    }
  }
}

extension AdminClient {
  /// Lists the objects of some kinds.
  func inventory(of kinds: [ObjectKind], in database: String? = nil) throws(SQLError) -> Inventory {
    var inventory: Inventory = Inventory()
    for kind in kinds {
      for row in try run(kind.query, in: database) {
        // An object that is dropped during the query can lose its name.
        guard case .text(let name) = row[0] else { continue }
        var values: [String: Inventory.Value] = inventory.objects[name] ?? [:]
        for (index, property) in kind.properties.enumerated() {
          let text: String = try row.get(index + 1, as: String.self)
          if !text.isEmpty { values[property.label] = Inventory.Value(text: text, form: property.form) }
        }
        inventory.objects[name] = values
      }
    }
    return inventory
  }
}
