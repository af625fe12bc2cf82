#if S3
  import Foundation

  #if canImport(FoundationXML)
    import FoundationXML
  #endif

  /// An XML document, or one of its elements, in which elements are found by name at any depth.
  package struct ParsedXML: Sendable {
    fileprivate struct Element {
      let name: String
      var text: String = ""
      /// The index that follows the element's last descendant.
      var end: Int = 0
    }

    /// The elements that this one contains, in the order of the document.
    private let descendants: ArraySlice<Element>

    /// Parses a document in UTF-8; the result has no elements if the document is incomplete or malformed.
    package init(_ bytes: [UInt8]) {
      guard let content = Self.content(of: bytes) else {
        descendants = []
        return
      }
      let parser: XMLParser = XMLParser(data: content)
      let collector: Collector = Collector()
      parser.shouldResolveExternalEntities = false
      parser.delegate = collector
      let isValid: Bool = parser.parse() && parser.parserError == nil && collector.open.isEmpty
      descendants = isValid ? collector.elements[...] : []
    }
    private init(at index: Int, in elements: ArraySlice<Element>) {
      descendants = elements[index + 1..<elements[index].end]
    }

    /// Returns what follows the XML declaration, or nil if the document must not reach `XMLParser`.
    ///
    /// On Linux, that parser crashes on some document types and processing instructions, neither of which AWS sends.
    /// Without the declaration and without zero bytes, they cannot hide in another encoding.
    private static func content(of bytes: [UInt8]) -> Data? {
      // S3 sends white space while it works on some requests, and a store may send a byte-order mark.
      var content: ArraySlice<UInt8> = bytes.drop { $0 <= 32 || $0 >= 128 }
      if content.starts(with: "<?xml".utf8) { content = content.drop { $0 != UInt8(ascii: ">") }.dropFirst() }
      let data: Data = Data(content.drop { $0 <= 32 })
      guard data.first == UInt8(ascii: "<"), String(validating: data, as: UTF8.self) != nil else { return nil }
      return ["<!DOCTYPE", "<?", "\0"].allSatisfy { data.range(of: Data($0.utf8)) == nil } ? data : nil
    }

    /// All elements of this name.
    package func all(_ name: String) -> [ParsedXML] {
      descendants.indices.filter { descendants[$0].name == name }.map { ParsedXML(at: $0, in: descendants) }
    }

    /// The text of the first element of this name that has any.
    package subscript(name: String) -> String? { descendants.first { $0.name == name && !$0.text.isEmpty }?.text }
  }

  /// Collects the elements that `XMLParser` reports.
  private final class Collector: NSObject, XMLParserDelegate {
    var elements: [ParsedXML.Element] = []
    /// The indices of the elements that have not been closed yet.
    var open: [Int] = []

    func parser(
      _ parser: XMLParser, didStartElement name: String, namespaceURI: String?, qualifiedName: String?,
      attributes: [String: String]
    ) {
      open.append(elements.count)
      elements.append(ParsedXML.Element(name: name))
    }
    func parser(_ parser: XMLParser, foundCharacters text: String) {
      if let index = open.last { elements[index].text += text }
    }
    func parser(_ parser: XMLParser, foundCDATA bytes: Data) {
      self.parser(parser, foundCharacters: String(decoding: bytes, as: UTF8.self))
    }
    func parser(_ parser: XMLParser, didEndElement name: String, namespaceURI: String?, qualifiedName: String?) {
      if let index = open.popLast() { elements[index].end = elements.count }
    }
  }
#endif
