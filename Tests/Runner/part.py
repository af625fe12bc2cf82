"""The description of one part of the tests. The table of all parts is in parts.py."""

import enum
import re
import shlex
from dataclasses import dataclass


class Tier(enum.Enum):
    """When a part runs."""

    QUICK = "quick"  # In `make test`, and so in every CI run.
    CI = "ci"  # In CI, after `make test`, as far as the time budget allows.
    LONG = "long"  # In `make test-long`, and in CI when one of its sources has changed.


@dataclass(frozen=True)
class Part:
    """A shell command, or a selection of Swift tests, that runs in a process group of its own.

    The command runs in the repository's root. It finds the build directory in $BUILD, the tool in $BOREALIS, and a
    number that is derived from the commit hash in $SEED.
    """

    name: str
    tier: Tier
    seconds: int  # The usual wall time on two cores, which orders the parts and plans CI's budget.
    timeout: int  # After this many seconds the part is stopped, and fails.
    command: str = ""  # With `tests`, this is a prefix of the command, such as environment variables.
    tests: str = ""  # A regular expression that selects Swift tests.
    skip: str = ""  # A regular expression that excludes Swift tests.
    width: int = 0  # How many Swift tests run at a time; 0 means no limit.
    computes: bool = False  # The part never waits, so it runs at low priority beside the others.
    alone: bool = False  # The part runs after all others, because etcd's timeouts expire on a crowded machine.
    needs: tuple[str, ...] = ()  # Groups of install-dependencies.sh.
    needs_root: bool = False
    is_required: bool = False  # The part runs even when the time budget of a CI run is used up.
    sources: tuple[str, ...] = ()  # CI runs a long part when a file below one of these paths has changed.

    def shell_command(self) -> str:
        if not self.tests:
            return self.command
        words = [self.command]
        if self.width > 1:
            words.append(f"env SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH={self.width}")
        words += [
            '"$BUILD/borealisPackageTests.xctest" --testing-library swift-testing --filter',
            shlex.quote(self.tests),
        ]
        if self.skip:
            words += ["--skip", shlex.quote(self.skip)]
        if self.width == 1:
            words.append("--no-parallel")
        return " ".join(words).strip()

    def selects(self, test: str) -> bool:
        """Whether this part runs the Swift test with this identifier."""
        return bool(self.tests and re.search(self.tests, test) and not (self.skip and re.search(self.skip, test)))
