"""The model of the data: what the clients were told, and which states a database may therefore have at a given time.

A state maps keys such as "row 7" or "role r9" to values. A key that is absent has the value None.
"""

import math
import time
from dataclasses import dataclass, field, replace

State = dict[str, str]
Choices = dict[str, set[str | None]]
# A value that the server computes. Once it has been read, it must not change.
ANY = "(any value)"
PREPARED = "prepared"
# The product reports times in milliseconds.
PRECISION = 0.001


class Violation(Exception):
    """The product has broken a rule of the model. A sequence is shortened as long as it breaks the same rule."""

    def __init__(self, rule: str, details: object) -> None:
        super().__init__(f"{rule}: {details}")
        self.rule = rule


def require(condition: object, rule: str, details: object) -> None:
    if not condition:
        raise Violation(rule, details)


@dataclass
class Write:
    """One statement that commits. Its outcome is unknown unless it was acknowledged or refused."""

    changes: dict[str, str | None]
    began: float = field(default_factory=time.time)
    ended: float = math.inf
    is_acknowledged: bool = False
    is_refused: bool = False
    # A backtrack or a loss that the user has accepted overlaps this write.
    may_be_undone: bool = False


@dataclass
class Epoch:
    """The writes since the state was last read. Each key has one client, so its writes are in order."""

    start: Choices
    writes: list[Write] = field(default_factory=list)
    began: float = field(default_factory=time.time)

    @staticmethod
    def after(state: State) -> "Epoch":
        return Epoch({key: {value} for key, value in state.items()})

    def choices(self, earliest: float, latest: float) -> Choices:
        """The values of a state that has all commits before `earliest`, and none that began after `latest`."""
        result = dict(self.start)
        for write in list(self.writes):
            is_certain = write.is_acknowledged and not write.may_be_undone and write.ended < earliest
            if write.is_refused or write.began > latest and not is_certain:
                continue
            for key, value in write.changes.items():
                result[key] = {value} if is_certain else result.get(key, {None}) | {value}
        return result

    def rewound(self, point: "Point", began: float) -> "Epoch":
        """The epoch that follows a return to `point`, which was requested at `began` and has just completed."""
        overlapping = [replace(write, may_be_undone=True) for write in self.writes if write.ended > began]
        return Epoch(point.choices(), overlapping)


@dataclass
class Point:
    """A moment that can be restored. `name` is what the product calls it."""

    name: str
    epoch: Epoch
    earliest: float
    latest: float
    version: str = ""
    # Every copy of a point must equal the first one.
    first_copy: State | None = None

    def choices(self) -> Choices:
        if self.first_copy is not None:
            return Epoch.after(self.first_copy).start
        return self.epoch.choices(self.earliest, self.latest)

    def expect(self, state: State) -> None:
        wrong = differences(state, self.choices())
        require(not wrong, "a copy has the state of its time", f"{self.name}: {summary(wrong)}")
        self.first_copy = state


def differences(state: State, choices: Choices) -> list[str]:
    """Describes each key whose value the model does not allow."""
    found = []
    for key in sorted({*state, *choices}):
        value, allowed = state.get(key), choices.get(key, {None})
        if value not in allowed and (value is None or ANY not in allowed):
            found.append(
                f"{key} is {value or 'absent'} instead of {' or '.join(sorted(a or 'absent' for a in allowed))}"
            )
    return found


def summary(found: list[str]) -> str:
    return "; ".join(found[:4]) + (f"; and {len(found) - 4} more" if len(found) > 4 else "")
