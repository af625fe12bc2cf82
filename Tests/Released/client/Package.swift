// swift-tools-version: 6.1
import PackageDescription

// An outside package, which gets the products and traits as a user does. programs.py completes and builds it.
// EXAMPLES has a word NAME,PRODUCT... for each released example that the script has put into Sources.
let examples: [[String]] = (Context.environment["EXAMPLES"] ?? "").split(separator: " ").map {
  $0.split(separator: ",").map(String.init)
}
let settings: [SwiftSetting] =
  ["API", "Router", "S3"].map { .define($0) }
  + ["ExistentialAny", "MemberImportVisibility", "NonisolatedNonsendingByDefault"].map { .enableUpcomingFeature($0) }

func products(_ names: some Sequence<String>) -> [Target.Dependency] {
  names.map { .product(name: $0, package: "borealis") }
}

let integrations: Target = .executableTarget(
  name: "Integrations",
  dependencies: products([
    "Borealis", "BorealisFoundation", "BorealisGRDB", "BorealisObservability", "BorealisServiceLifecycle",
  ]) + [
    .product(name: "GRDB", package: "GRDB.swift"), .product(name: "Logging", package: "swift-log"),
    .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
  ])

let package = Package(
  name: "client",
  dependencies: [
    .package(path: "../borealis", traits: ["API", "GRDB", "ModelServices", "Observability", "ServiceLifecycle"]),
    .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.6.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.8.0"),
  ],
  targets: [integrations]
    + examples.map { .executableTarget(name: $0[0], dependencies: products($0.dropFirst()), swiftSettings: settings) }
)
