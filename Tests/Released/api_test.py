#!/usr/bin/env python3
"""Tests api.py: compiles a small module with planted changes, and checks which of them are reported."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

RELEASED = """
public enum Color { case red, mixed(parts: Int) }
public protocol Store {
  func read(_ key: String) -> Int
  func flush()
  var size: Int { get }
}
extension Store { public func flush() {} }
public struct Options: Hashable {
  public struct Limits: Hashable { public var count = 0 }
  public var limits = Limits()
  public let name: String
  public init(name: String, retries: Int = 3) { self.name = name }
}
public func open(_ options: Options, then body: (Int, [String: Int]) -> Void = { _, _ in }) -> Options.Limits? { nil }
"""
RENAMED = RELEASED.replace("Options", "Settings").replace("Limits", "Bounds")
ALIASES = "public typealias Options = Settings\nextension Settings { public typealias Limits = Bounds }\n"
NEW_REQUIREMENT = RELEASED.replace("  func flush()\n", "  func flush()\n  func close()\n")
MOVED = {"BorealisBase": RELEASED, "Borealis": "@_exported import BorealisBase"}
# Each change has the sources of its modules, and the text that api.py must report (None: it must pass).
CHANGES: list[tuple[str | dict[str, str], str | None]] = [
    (RELEASED + "public enum Shape { case round }\npublic protocol Sink { func write() }", None),
    (RENAMED + ALIASES, None),
    (RELEASED.replace("retries: Int = 3", "zone: Int? = nil, retries count: Int = 5"), None),
    (RELEASED.replace("let name", "var name"), None),
    (NEW_REQUIREMENT + "extension Store { public func close() {} }", None),
    (MOVED, None),
    (MOVED | {"Borealis": "import BorealisBase"}, "Color was removed"),
    (RENAMED, "Options was removed"),
    (RENAMED.replace("public var count", "var count") + ALIASES, "Options.Limits.count was removed"),
    (RELEASED.replace("public func open", "func open"), "open was removed"),
    (RELEASED.replace("then body", "after body"), "open was removed or changed"),
    (RELEASED.replace("-> Options.Limits?", "throws -> Options.Limits?"), "open was removed or changed"),
    (RELEASED.replace("retries: Int = 3", "retries: Int"), "Options.init was removed or changed"),
    (RELEASED.replace("retries: Int = 3", "retries: UInt = 3"), "Options.init was removed or changed"),
    (RELEASED.replace("retries: Int = 3", "retries: Int = 3, zone: Int"), "Options.init was removed or changed"),
    (RELEASED.replace("public var limits", "public private(set) var limits"), "{ set }"),
    (RELEASED.replace("Options: Hashable", "Options: Equatable"), "conforms to Hashable"),
    (RELEASED.replace("case red", "case green, red"), "has a new case green"),
    (RELEASED.replace("parts: Int", "parts: Int, depth: Int = 0"), "Color.mixed was removed or changed"),
    (NEW_REQUIREMENT, "new requirement func close()"),
    (NEW_REQUIREMENT + "extension Store where Self: Hashable { public func close() {} }", "func close()"),
    (RELEASED.replace("{ get }", "{ get set }"), "new requirement var size"),
    (RELEASED.replace("extension Store { public func flush() {} }", ""), "Store.flush was removed"),
]


def build(folder: Path, sources: str | dict[str, str], target: str) -> str:
    """Compiles the modules into a directory that has the layout of a SwiftPM build."""
    (folder / "Modules").mkdir(parents=True)
    commands = {}
    for name, text in ({"Borealis": sources} if isinstance(sources, str) else sources).items():
        source, module = folder / f"{name}.swift", folder / "Modules" / f"{name}.swiftmodule"
        source.write_text(text + "\n")
        options = ["-parse-as-library", "-module-name", name, "-I", module.parent, "-o", module]
        subprocess.run(["swiftc", "-frontend", "-emit-module", source, *options], check=True)
        commands[name] = {
            "moduleName": name,
            "moduleOutputPath": str(module),
            "isLibrary": True,
            "sources": [str(source)],
            "otherArguments": ["-target", target],
        }
    (folder / "description.json").write_text(json.dumps({"swiftCommands": commands, "targetDependencyMap": {}}))
    return str(folder)


def main() -> int:
    api = [sys.executable, "-B", str(Path(__file__).with_name("api.py"))]
    target = json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))["target"]["triple"]
    wrong = 0
    with tempfile.TemporaryDirectory() as folder:
        facts = Path(folder, "api.txt")
        facts.write_bytes(subprocess.check_output([*api, "--record", build(Path(folder, "old"), RELEASED, target)]))
        for number, (sources, expected) in enumerate(CHANGES):
            changed = build(Path(folder, str(number)), sources, target)
            result = subprocess.run([*api, changed, facts], capture_output=True, text=True, check=False)
            if result.returncode != (expected is not None) or (expected or " 0 incompatible") not in result.stdout:
                wrong += 1
                print(f"change {number}: expected {expected or 'no report'}, but got\n{result.stdout}{result.stderr}")
    print(f"api_test: {len(CHANGES)} planted changes, {wrong} wrong")
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main())
