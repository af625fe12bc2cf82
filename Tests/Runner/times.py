"""Compares the CPU time of each module's build and of each part with the baseline."""

import statistics

from history import History, read

GROWTH = 1.2
# Smaller times and smaller differences are within the error of the measurement.
SECONDS_MIN = 5
# Fewer entries than this say nothing about the speed of the machine.
ENTRIES_MIN = 5


def comparison(kind: str, measured: dict[str, float], baseline: dict[str, float]) -> list[str]:
    """A table of the times, and a last line that names those that have grown by a fifth.

    The baseline comes from another machine or another day, so it is scaled by the median of all ratios.
    """
    if not measured:
        return [f"No {kind} has been measured in this checkout."]
    ratios = [seconds / baseline[name] for name, seconds in measured.items() if baseline.get(name, 0) >= SECONDS_MIN]
    scale = statistics.median(ratios) if len(ratios) >= ENTRIES_MIN else 1
    lines, grown = [f"{kind:32} {'CPU':>7} {'baseline':>9}"], []
    longest = max(1, *measured.values())
    for name, seconds in sorted(measured.items(), key=lambda item: -item[1]):
        usual = f"{baseline[name]:.0f} s" if name in baseline else "none"
        lines.append(f"{name:32} {seconds:5.0f} s {usual:>9}  {'█' * round(30 * seconds / longest)}".rstrip())
        expected = scale * baseline[name] if name in baseline else seconds
        if seconds >= max(GROWTH * expected, expected + SECONDS_MIN):
            grown.append(f"{name} ({seconds:.0f} s instead of {expected:.0f} s)")
    lines.append(f"The total is {sum(measured.values()):.0f} s. The median {kind} took {scale:.2f} times its baseline.")
    lines.append(
        f"GROWN by a fifth more than that: {', '.join(grown)}" if grown else f"No {kind} has grown by a fifth."
    )
    return lines


def report(history: History) -> str:
    modules = [read(folder / "modules.json") for folder in (history.folder, history.baseline_folder)]
    parts = [
        {name: float(entry["cpu"]) for name, entry in table.items() if "cpu" in entry}
        for table in (history.local, history.baseline)
    ]
    return "\n".join([*comparison("module", *modules), "", *comparison("part", *parts)])
