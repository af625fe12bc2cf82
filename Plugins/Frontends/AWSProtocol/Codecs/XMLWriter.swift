#if API
  import Foundation

  /// Writes the XML responses of AWS's Query protocol.
  struct XMLWriter {
    private(set) var text = ""

    mutating func element(_ name: String, namespace: String = "", _ content: (inout XMLWriter) -> Void) {
      text += namespace.isEmpty ? "<" + name + ">" : "<\(name) xmlns=\"\(namespace)\">"
      content(&self)
      text += "</" + name + ">"
    }

    /// Writes an element with text, in which characters that XML 1.0 forbids are replaced.
    mutating func element(_ name: String, text content: String) {
      element(name) { writer in
        for scalar in content.unicodeScalars {
          switch scalar.value {
          case 0x26: writer.text += "&amp;"
          case 0x3C: writer.text += "&lt;"
          case 0x3E: writer.text += "&gt;"
          // A parser would turn a literal carriage return into a line feed.
          case 0x0D: writer.text += "&#13;"
          case 0x09, 0x0A, 0x20...0xFFFD, 0x10000...: writer.text.unicodeScalars.append(scalar)
          default: writer.text += "\u{FFFD}"
          }
        }
      }
    }

    /// Writes a value, which `ServiceModel.output(_:as:)` must have validated against `shape`.
    mutating func element(_ name: String, _ value: AWSValue, as shape: Shape, in model: ServiceModel) {
      switch (value, model.aggregate(shape)) {
      case (.string(let string), _): element(name, text: string)
      case (.bool(let flag), _): element(name, text: String(flag))
      case (.integer(let number), _): element(name, text: String(number))
      case (.double(let number), _): element(name, text: number.wireText)
      case (.timestamp(let seconds), _): element(name, text: WireTime.iso8601(seconds))
      case (.blob(let bytes), _): element(name, text: Data(bytes).base64EncodedString())
      case (.list(let items), .list(let shape, let itemName)):
        element(name) { writer in
          for item in items { writer.element(itemName, item, as: shape, in: model) }
        }
      case (.object, .structure): element(name) { $0.members(of: value, as: shape, in: model) }
      case (.object(let entries), .map(let shape)):
        element(name) { writer in
          for key in entries.keys.sorted() {
            writer.element("entry") { writer in
              writer.element("key", text: key)
              writer.element("value", entries[key] ?? .null, as: shape, in: model)
            }
          }
        }
      default: break
      }
    }
    /// Writes the members of a structure without an enclosing element.
    mutating func members(of value: AWSValue, as shape: Shape, in model: ServiceModel) {
      guard case .structure(let structure) = model.aggregate(shape) else { return }
      for key in (value.object ?? [:]).keys.sorted() {
        element(key, value[key], as: structure.members[key] ?? .string, in: model)
      }
    }
  }

  extension Double {
    /// The number as text, with AWS's words for the values that are not finite.
    var wireText: String { isFinite ? description : isNaN ? "NaN" : self > 0 ? "Infinity" : "-Infinity" }
  }
#endif
