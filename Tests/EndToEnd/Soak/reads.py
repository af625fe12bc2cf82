"""A ledger that also checks what the writer endpoints return."""

import threading
import time

from support.hosts import Place
from support.ledger import HostLedger
from support.sessions import Refusal, session


class ReadLedger(HostLedger):
    """On each machine, one more client asks the writer endpoint for the commit that was acknowledged last."""

    def __init__(self, *arguments: object) -> None:
        self.latest = 0
        # The machine and the start time of each read that lacked an acknowledged commit.
        self.stale: list[tuple[str, float]] = []
        self.checked_reads = 0
        super().__init__(*arguments)

    def resume(self) -> None:
        super().resume()
        for place in self.places:
            self.threads.append(threading.Thread(target=self.read, args=(place,), daemon=True))
            self.threads[-1].start()

    def settle(self, line: object, place: Place, number: int, statement: str) -> None:
        super().settle(line, place, number, statement)
        self.latest = number

    def read(self, place: Place) -> None:
        line = None
        while not self.is_paused:
            try:
                line = line or session(place)
                number, begin = self.latest, time.monotonic()
                if number:
                    if not line.run(f"SELECT n FROM ledger WHERE n = {number}"):
                        self.stale.append((place.name, begin))
                    self.checked_reads += 1
                time.sleep(0.05)
            except Refusal:
                line = line and line.close()
                time.sleep(0.25)
        if line:
            line.close()
