#!/usr/bin/env python3
"""Prints a synthetic load trace of an office application, for `borealis capacity`.

Usage: office_trace.py [DAYS] [--irregular]

The trace starts on a Monday and has one line per instance and minute. On weekdays, the load starts abruptly at 9:00,
dips at noon and ends at 18:00; a batch job runs at 2:00 every night. Each minute varies by up to 10 %. With
--irregular, the office hours of each day are shifted by up to five hours, so there is no daily pattern to learn.
"""

import random
import sys

MONDAY = 1_797_811_200


def share(day: int, hour: float) -> float:
    """Returns the interactive load as a fraction of its peak."""
    if day % 7 >= 5 or not 9 <= hour < 18:
        return 0.0
    return 0.5 if 12 <= hour < 13 else 1.0


def main() -> None:
    numbers = [int(word) for word in sys.argv[1:] if word != "--irregular"]
    chance = random.Random(1)
    print("time,instance,role,tier,processors,connections")
    for day in range(numbers[0] if numbers else 21):
        shift = chance.uniform(-5, 5) if "--irregular" in sys.argv else 0.0
        for minute in range(1440):
            users = share(day, minute / 60 - shift) * chance.uniform(0.9, 1.1)
            batch = 1 if 120 <= minute < 150 else 0
            time = MONDAY + (day * 1440 + minute) * 60
            print(f"{time},writer,writer,1,{1.5 * users + batch:.3f},{round(100 * users) + batch}")
            print(f"{time},reader,reader,15,{3.5 * users:.3f},{round(300 * users)}")


if __name__ == "__main__":
    main()
