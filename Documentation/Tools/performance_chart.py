#!/usr/bin/env python3
"""Draws the README's table of results as Documentation/performance.svg.

It fails if a result and its ratio are not in one row of Performance.md. With --check, it also fails if the chart is
outdated, and writes nothing.
"""

import argparse
import math
import re
import sys
from dataclasses import dataclass
from html import escape
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "Documentation/performance.svg"
ROW = re.compile(r"^\| ([^|]+) \| ([\d,.]+)([^|]+) \| ([\d.]+) times [^|]+ \|$", re.MULTILINE)
# The layout, in pixels. Bars begin at AXIS, and a factor of two has the length DOUBLING.
WIDTH, AXIS, DOUBLING, TOP, ROW_HEIGHT = 880, 620, 54, 64, 26


@dataclass(frozen=True)
class Result:
    title: str
    value: str
    unit: str
    ratio: str

    @property
    def advantage(self) -> float:
        """How many times better Borealis is. A rate is better if it is higher, and any other value if it is lower."""
        return float(self.ratio) if self.unit.endswith("/s") else 1 / float(self.ratio)

    def is_in(self, page: str) -> bool:
        return bool(re.search(rf"\| {re.escape(self.value)}[ /].*\| {re.escape(self.ratio)} \|", page))


def text(x: float, y: float, anchor: str, content: str) -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{escape(content)}</text>'


def bar(result: Result, y: int) -> list[str]:
    length = DOUBLING * math.log2(result.advantage)
    color, anchor, word = ("#0969da", "start", "better") if length >= 0 else ("#bc4c00", "end", "worse")
    factor = max(result.advantage, 1 / result.advantage)
    return [
        text(16, y + 14, "start", result.title),
        f'<rect x="{AXIS + min(0, length):.1f}" y="{y}" width="{abs(length):.1f}" height="18" fill="{color}"/>',
        text(AXIS + length + math.copysign(6, length), y + 14, anchor, f"{factor:.{2 if factor < 2 else 1}f}× {word}"),
    ]


def draw(results: list[Result]) -> str:
    bottom = TOP + ROW_HEIGHT * len(results)
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + 12}" font-family="sans-serif" '
        'font-size="13" fill="#1f2328">',
        '<rect width="100%" height="100%" fill="#fff"/>',
        '<text x="16" y="28" font-weight="bold">Borealis compared with each baseline, on a logarithmic scale</text>',
        text(AXIS, TOP - 14, "middle", "Baseline"),
        *(line for index, result in enumerate(results) for line in bar(result, TOP + ROW_HEIGHT * index)),
        f'<path d="M{AXIS} {TOP - 8}V{bottom}" stroke="#1f2328"/>',
        "</svg>\n",
    ]
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="compare the chart instead of writing it")
    options = parser.parse_args()
    results = [Result(*row) for row in ROW.findall((ROOT / "README.md").read_text())]
    if not results:
        sys.exit("README.md has no table of results.")
    page = (ROOT / "Documentation/Reference/Performance.md").read_text()
    if differing := [result.title for result in results if not result.is_in(page)]:
        sys.exit(f"These results of README.md are not in Performance.md: {'; '.join(differing)}")
    if not options.check:
        CHART.write_text(draw(results), encoding="utf-8")
    elif CHART.read_text(encoding="utf-8") != draw(results):
        sys.exit(f"{CHART.name} is outdated. Run Documentation/Tools/performance_chart.py to draw it again.")


if __name__ == "__main__":
    main()
