#!/usr/bin/env python3
"""Checks that the public API of a build is source compatible with the released API.

api.py BUILD_DIR [LIST...]  compares the build with the lists (default: every api-*.txt beside this script).
api.py --record BUILD_DIR   prints the list of a build, for a new release.

A list has one fact on each line: a module, the path of a symbol and its declaration, separated by tabs. The check
fails if a fact no longer holds, a released enum has a new case, or a released protocol has a new requirement without
a default. It accepts new symbols, new parameters with defaults, renamed types whose old name is a type alias, and
symbols that have moved to a module which their old module re-exports.
"""

import json
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path
from typing import Any, NamedTuple

from swiftbuild import Build

Json = dict[str, Any]
# No library product contains these modules, so no program outside the package can import them.
NOT_IMPORTABLE = {"BorealisDemo", "BorealisLaboratory", "BorealisTestSupport"}
# The compiler infers these conformances.
INFERRED = {"BitwiseCopyable", "Copyable", "Escapable", "SendableMetatype"}
TYPES = {"swift.actor", "swift.class", "swift.enum", "swift.protocol", "swift.struct", "swift.typealias"}
CALLABLE = re.compile(r"\b(?:func [^(]+|init[?!]?(?:<[^(]*>)?|subscript(?:<[^(]*>)?)\(")


class Fact(NamedTuple):
    module: str
    path: str
    declaration: str

    @property
    def parent(self) -> str:
        return self.path.rpartition(".")[0]


def split_call(text: str) -> tuple[str, list[str], str]:
    """Splits a function into the text before its parameters, the parameters, and the text after them.

    A default value is reduced to ` = _`. Any other declaration is returned as the first part.
    """
    if not (start := CALLABLE.search(text)):
        return text, [], ""
    rest = re.sub(r'"(?:[^"\\]|\\.)*"', '""', text[start.end() :])
    parameters, current, depth, in_default = [], "", 0, False
    for index, character in enumerate(rest):
        if depth == 0 and character in ",)":
            if current.strip():
                parameters.append(current.strip() + (" = _" if in_default else ""))
            if character == ")":
                return text[: start.end()], parameters, rest[index:]
            current, in_default = "", False
            continue
        if character in "([{" or character == "<" and not in_default:
            depth += 1
        elif character in ")]}" or character == ">" and not in_default and rest[index - 1] != "-":
            depth -= 1
        in_default = in_default or depth == 0 and character == "="
        current += "" if in_default else character
    raise ValueError(f"cannot parse the declaration {text}")


def declarations(symbol: Json, paths: dict[str, str]) -> list[str]:
    """The declaration without the details that a caller cannot observe; a setter is a declaration of its own."""
    text, is_type = "", symbol["kind"]["identifier"] in TYPES
    for fragment in symbol["declarationFragments"]:
        kind, spelling = fragment["kind"], fragment["spelling"]
        if kind == "internalParam" or kind == "identifier" and is_type:
            text = text.removesuffix(" ") if not text.endswith(", ") else text
        elif path := kind == "typeIdentifier" and paths.get(fragment.get("preciseIdentifier", "")):
            text = re.sub(r"(\w+\.)+$", "", text) + path
        else:
            text += spelling
    text = re.sub(r"@(discardableResult|inlinable|_disfavoredOverload) |\b(final|convenience) ", "", text)
    head, parameters, tail = split_call(text)
    text = head + ", ".join(parameters) + tail
    constraints = symbol.get("swiftExtension", {}).get("constraints", [])
    suffix = "".join(f" [{one['lhs']} {one['kind']} {one['rhs']}]" for one in constraints)
    if not symbol["kind"]["identifier"].endswith(("property", "var", "subscript")):
        return [text + suffix]
    text, _, accessors = text.partition(" { ")
    is_settable = "set" in accessors.split() if accessors else not re.search(r"\blet ", text)
    text = re.sub(r"\blet ", "var ", text)
    getter = " ".join(["get", *re.findall(r"\b(?:async|throws(?:\(.*\))?)", accessors)])
    return [f"{text} {{ {one} }}{suffix}" for one in [getter] + ["set"] * is_settable]


def extract(build: Build, modules: list[str]) -> tuple[set[Fact], set[Fact]]:
    """All facts of the modules, and those among them that are protocol requirements with a default."""
    with tempfile.TemporaryDirectory() as folder:
        for module in modules:
            command = ["swift-symbolgraph-extract", "-module-name", module, "-skip-synthesized-members"]
            command += ["-output-dir", folder, "-module-cache-path", f"{folder}/cache"]
            subprocess.run(command + build.import_arguments([module]), check=True)
        graphs = [json.loads(path.read_text()) for path in sorted(Path(folder).glob("*.symbols.json"))]
    symbols = {one["identifier"]["precise"]: one for graph in graphs for one in graph["symbols"]}
    paths = {key: ".".join(one["pathComponents"]).partition("(")[0] for key, one in symbols.items()}
    relations = [one for graph in graphs for one in graph["relationships"]]
    required = {one["source"] for one in relations if one["kind"] == "requirementOf"}
    defaulted = {
        one["target"]
        for one in relations
        if one["kind"] == "defaultImplementationOf"
        and not symbols.get(one["source"], {}).get("swiftExtension", {}).get("constraints")
    }
    facts = {Fact(module, "", f"exports {one}") for module in modules for one in build.reexports(module)}
    optional = set()
    for graph in graphs:
        module = graph["module"]["name"]
        for symbol in graph["symbols"]:
            key = symbol["identifier"]["precise"]
            prefix = "requirement " if key in required else ""
            found = {Fact(module, paths[key], prefix + text) for text in declarations(symbol, paths)}
            facts |= found
            optional |= found if key in defaulted else set()
        for one in graph["relationships"]:
            if one["kind"] == "conformsTo" and one["source"] in paths:
                name = paths.get(one["target"]) or one.get("targetFallback", one["target"]).rpartition(".")[2]
                if name not in INFERRED:
                    facts.add(Fact(module, paths[one["source"]], f"conforms to {name}"))
    return facts, optional


def accepts(current: str, released: str) -> bool:
    """Whether every use of the released declaration also compiles with the current one."""
    if current == released or released.startswith("requirement "):
        return current == released
    (head, parameters, tail), (old_head, pending, old_tail) = split_call(current), split_call(released)
    for parameter in parameters:
        if pending and pending[0] in (parameter, parameter.removesuffix(" = _")):
            pending.pop(0)
        elif not parameter.endswith(" = _"):
            return False
    return not pending and (head, tail) == (old_head, old_tail)


def compare(released: set[Fact], current: set[Fact], optional: set[Fact]) -> list[str]:
    aliases = {
        one.path: match[1] for one in current if (match := re.fullmatch(r"typealias = ([\w.]+)", one.declaration))
    }

    def resolve_name(match: re.Match[str]) -> str:
        path = ""
        for component in match[0].split("."):
            path = f"{path}.{component}" if path else component
            for _ in range(8):
                path = aliases.get(path, path)
        return path

    def resolve(fact: Fact) -> Fact:
        return Fact(fact.module, *(re.sub(r"\b[A-Z]\w*(\.\w+)*", resolve_name, text) for text in fact[1:]))

    by_path: dict[str, list[Fact]] = defaultdict(list)
    for fact in map(resolve, current):
        by_path[fact.path].append(fact)
    problems = []
    for fact in sorted(released):
        old = resolve(fact)
        if not old.path:
            if fact not in current:
                problems.append(f"{fact.module} no longer {fact.declaration}")
            continue
        # A member can also come from an extension of a protocol to which its type conforms.
        owners = [one.declaration[12:] for one in by_path[old.parent] if one.declaration.startswith("conforms to ")]
        paths = [old.path] + [owner + old.path[len(old.parent) :] for owner in owners if old.parent]
        visible = [
            one for path in paths for one in by_path[path] if Fact(old.module, "", f"exports {one.module}") in current
        ]
        if not any(accepts(one.declaration, old.declaration) for one in visible):
            now = "".join(f"\n    now: {one.declaration}" for one in sorted(visible) if one.path == old.path)
            problems.append(f"{fact.module}: {fact.path} was removed or changed\n    was: {fact.declaration}{now}")
    known = {resolve(one)[1:] for one in released}
    owned = {path for path, text in known if re.match(r"(@\w+ |indirect )*(enum|protocol)\b", text)}
    for fact in sorted(current - optional):
        new = resolve(fact)
        if new.parent in owned and new[1:] not in known:
            if re.match(r"(indirect )?case ", new.declaration):
                problems.append(f"{fact.module}: the released enum {fact.parent} has a new {fact.declaration}")
            elif new.declaration.startswith("requirement "):
                problems.append(f"{fact.module}: {fact.parent} has a new {fact.declaration} without a default")
    return problems


def main(arguments: list[str]) -> int:
    is_recording = arguments[:1] == ["--record"]
    if len(arguments) < 1 + is_recording:
        sys.exit(__doc__)
    build = Build(arguments[is_recording])
    modules = sorted(
        name
        for name, command in build.commands.items()
        if name.startswith("Borealis") and command["isLibrary"] and name not in NOT_IMPORTABLE and build.is_built(name)
    )
    if is_recording:
        facts = extract(build, modules)[0]
        # A module that offers nothing to a program may be renamed or removed.
        offering = {fact.module for fact in facts if fact.declaration != f"exports {fact.module}"}
        print("\n".join("\t".join(fact) for fact in sorted(facts) if fact.module in offering))
        return 0
    lists = [Path(one) for one in arguments[1:]] or sorted(Path(__file__).parent.glob("api-*.txt"))
    releases = {one.name: {Fact(*line.split("\t")) for line in one.read_text().splitlines()} for one in lists}
    if not releases or not all(releases.values()):
        sys.exit("the list of the released API is missing or empty")
    build.require({fact.module for facts in releases.values() for fact in facts})
    current, optional = extract(build, modules)
    failed = False
    for name, facts in releases.items():
        problems = compare(facts, current, optional)
        print(*problems, f"{name}: {len(facts)} released facts, {len(problems)} incompatible changes", sep="\n")
        failed = failed or bool(problems)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
