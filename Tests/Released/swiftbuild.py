"""Reads an existing SwiftPM build directory, so that checks can use its modules without building them again."""

import json
import re
import sys
from collections.abc import Iterable
from pathlib import Path


class Build:
    """A directory such as .build-tests/debug, or the scratch path that contains it."""

    def __init__(self, path: str) -> None:
        found = [one for one in (Path(path), Path(path, "debug")) if (one / "description.json").exists()]
        if not found:
            sys.exit(f"{path} is not a SwiftPM build directory: it has no description.json")
        self.path = found[0].resolve()
        description = json.loads((self.path / "description.json").read_text())
        self.commands = {one["moduleName"]: one for one in description["swiftCommands"].values()}

    def is_built(self, module: str) -> bool:
        return module in self.commands and Path(self.commands[module]["moduleOutputPath"]).exists()

    def require(self, modules: Iterable[str]) -> None:
        if missing := sorted(one for one in modules if not self.is_built(one)):
            sys.exit(f"{self.path} lacks the modules {', '.join(missing)}; build all targets with all traits first")

    def import_arguments(self, modules: Iterable[str]) -> list[str]:
        """The target, the search paths and the C module maps that importing the modules requires."""
        groups: dict[tuple[str, ...], None] = {("-I", str(self.path / "Modules")): None}
        for module in modules:
            words = iter(self.commands[module]["otherArguments"])
            for word in words:
                if word == "-target":
                    groups[word, next(words)] = None
                elif word == "-Xcc":
                    value = next(words)
                    groups[(word, value, next(words), next(words)) if value == "-I" else (word, value)] = None
        return [word for group in groups for word in group]

    def reexports(self, module: str) -> set[str]:
        """The modules that `import module` makes visible, including the module itself."""
        found, pending = set(), [module]
        while pending:
            if (one := pending.pop()) not in found:
                found.add(one)
                for source in self.commands.get(one, {}).get("sources", []):
                    pending += re.findall(r"(?m)^\s*@_exported (?:public )?import (\w+)$", Path(source).read_text())
        return found
