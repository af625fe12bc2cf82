"""Divides the parts among several machines, so that all of them end at about the same time."""

import argparse
import re
from dataclasses import dataclass

from execution import COMPUTING_LANES, WAITING_LANES
from history import Pass
from part import Part


@dataclass(frozen=True)
class Shard:
    """The share with the given `number` among `count` shares. The numbers begin at 1."""

    number: int
    count: int

    @staticmethod
    def parse(text: str) -> "Shard":
        match = re.fullmatch(r"([1-9]\d{0,2})/([1-9]\d{0,2})", text)
        if match is None or int(match[1]) > int(match[2]):
            raise argparse.ArgumentTypeError(f"'{text}' is not a shard. The second of three shards is written 2/3.")
        return Shard(int(match[1]), int(match[2]))

    def select(self, parts: list[Part], baseline: dict[str, Pass]) -> list[Part]:
        """The parts of this shard.

        Only the committed baseline counts. With the times of their own runs, the machines would divide the parts
        differently, and some parts would run nowhere.
        """

        def cost(part: Part) -> float:
            lanes = 1 if part.alone else COMPUTING_LANES if part.computes else WAITING_LANES
            return baseline.get(part.name, {}).get("wall", part.seconds) / lanes

        loads, selected = [0.0] * self.count, []
        # The parts that cannot run side by side come first, so that they are divided evenly too.
        for part in sorted(parts, key=lambda part: (not part.alone, not part.takes_etcd_lane, -cost(part), part.name)):
            index = loads.index(min(loads))
            loads[index] += cost(part)
            if index + 1 == self.number:
                selected.append(part)
        return selected
