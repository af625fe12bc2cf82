"""The description of one part of the tests. The table of all parts is in parts.py."""

import enum
import re
import shlex
from dataclasses import dataclass

# The target of `borealis`, and the name that stands for all targets.
TOOL = ("BorealisMain",)
EVERYTHING = "everything"


class Tier(enum.Enum):
    """When a part runs."""

    CORE = "core"  # In `make test`.
    PRODUCT = "product"  # In `make test-product`.
    CI = "ci"  # In `make test-ci`. Every run of CI has these three tiers.
    LONG = "long"  # In `make test-release` with the three above.
    PLATFORM = "platform"  # In `make test-platforms`: other systems, containers, and a trial of each benchmark.
    SOAK = "soak"  # In `make soak`. These campaigns repeat random tests of the other tiers many more times.
    BENCH = "bench"  # In `make bench-targets`.


@dataclass(frozen=True)
class Part:
    """A shell command, or a selection of Swift tests, that runs in a process group of its own.

    The command runs in the repository's root. It finds the build directory in $BUILD, the tool in $BOREALIS, its
    Debian package in $PACKAGE, borealis-lab in $LAB, and a number that is derived from the commit hash in $SEED.
    """

    name: str
    tier: Tier
    seconds: int  # An estimate of the wall time on two cores, which is used until the part has been measured.
    timeout: int  # After this many seconds the part is stopped, and fails.
    command: str = ""  # With `tests`, this is a prefix of the command, such as environment variables.
    tests: str = ""  # A regular expression that selects Swift tests.
    skip: str = ""  # A regular expression that excludes Swift tests.
    width: int = 0  # How many Swift tests run at a time; 0 means no limit.
    computes: bool = False  # The part never waits, so it gets only the CPU time that the others leave.
    alone: str = ""  # The reason why only computing parts may run beside it, if there is one.
    starves_etcd: bool = False  # The part keeps so many server processes busy that etcd times out beside it.
    needs: tuple[str, ...] = ()  # Groups of install-dependencies.sh.
    needs_root: bool = False
    builds: tuple[str, ...] = ()  # The targets that the part needs, although `command` and `tests` do not name them.
    reads_manual: bool = False  # A change to the manual can change the result.
    reads_repository: bool = False  # A change to any file can change the result.

    @property
    def test_targets(self) -> list[str]:
        """The test targets, with which each alternative of `tests` must begin."""
        groups = re.findall(r"\^\(?([\w|]+?)\)?Tests\\\.", self.tests)
        return [f"{name}Tests" for group in groups for name in group.split("|")]

    @property
    def takes_etcd_lane(self) -> bool:
        """Whether the part must not run beside a part that runs etcd."""
        return "etcd" in self.needs or self.starves_etcd

    @property
    def uses_package(self) -> bool:
        return '"$PACKAGE"' in self.command

    @property
    def uses_laboratory(self) -> bool:
        return '"$LAB"' in self.command

    @property
    def targets(self) -> set[str]:
        """The targets of Package.swift that must be built before the part runs."""
        found = {*self.builds, *self.test_targets, *re.findall(r'"\$BUILD/([A-Z]\w+)"', self.command)}
        if '"$BOREALIS"' in self.command or self.uses_package:
            found.update(TOOL)
        if self.uses_laboratory:
            found.add("BorealisLaboratory")
        return {EVERYTHING} if '"$BUILD"' in self.command else found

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
