// swift-tools-version: 6.1
import PackageDescription

// A program against Borealis as its users write it: what a later release breaks, this does not build or run.
//
//     cd Tests/Released/client
//     BOREALIS_PATH=../../.. swift build
//     .build/debug/Consumer                   # exits 0, and says so in its last line
//     .build/debug/Newcomer                   # the same for the products and names that Consumer does not import
//
// BOREALIS_TRAITS=1 adds the products that are behind traits. SwiftPM fetches and builds what they need.
let path = Context.environment["BOREALIS_PATH"] ?? "../borealis"
let hasTraits = Context.environment["BOREALIS_TRAITS"] == "1"
// A package that is a folder has the folder's name.
let name = path.split(separator: "/").last.map(String.init) ?? "borealis"

var products = ["Borealis", "BorealisConformance", "BorealisSimulation"]
var parts: [Target.Dependency] = []
var laterProducts = ["Borealis", "BorealisFoundation", "BorealisMount", "BorealisPostgreSQL"]
var laterParts: [Target.Dependency] = []
var packages: [Package.Dependency] = [
  .package(path: path, traits: hasTraits ? ["GRDB", "Observability", "Router", "ServiceLifecycle"] : [])
]
if hasTraits {
  products += ["BorealisGRDB", "BorealisObservability", "BorealisRouter"]
  packages += [
    .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.6.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.8.0"),
  ]
  parts += [.product(name: "GRDB", package: "GRDB.swift"), .product(name: "Logging", package: "swift-log")]
  laterProducts.append("BorealisServiceLifecycle")
  laterParts.append(.product(name: "Logging", package: "swift-log"))
  laterParts.append(.product(name: "ServiceLifecycle", package: "swift-service-lifecycle"))
}
parts += products.map { .product(name: $0, package: name) }
laterParts += laterProducts.map { .product(name: $0, package: name) }

let package = Package(
  name: "consumer", dependencies: packages,
  targets: [
    .executableTarget(
      name: "Consumer", dependencies: parts, swiftSettings: hasTraits ? [.define("WITH_TRAITS")] : []),
    // A program of its own, so that nothing which it imports helps Consumer to compile.
    .executableTarget(
      name: "Newcomer", dependencies: laterParts, swiftSettings: hasTraits ? [.define("WITH_TRAITS")] : []),
  ]
)
