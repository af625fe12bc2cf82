"""A headless Chromium that reaches only the loopback address, driven through the DevTools protocol on two pipes."""

import base64
import json
import os
import select
import signal
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from support.checks import expect
from support.waiting import TIMEOUT, wait_until

KEYS = {"Tab": 9, "Enter": 13, "Escape": 27, "ArrowLeft": 37, "ArrowRight": 39}


class Browser:
    """One tab. When it is left, it checks that no script error or policy violation has occurred."""

    def __enter__(self) -> "Browser":
        self.profile = tempfile.TemporaryDirectory(prefix="chromium.", ignore_cleanup_errors=True)
        options = ["--headless", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--no-first-run"]
        options += ["--disable-background-networking", "--disable-component-update", "--no-proxy-server"]
        options += ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", f"--user-data-dir={self.profile.name}"]
        # Chromium reads its commands from descriptor 3, and writes to descriptor 4.
        command = ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", *options]
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, start_new_session=True
        )
        self.buffer, self.number, self.session, self.errors = b"", 0, {}, []
        target = self.send("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.send("Target.attachToTarget", targetId=target, flatten=True)
        for domain in ("Runtime", "Log", "Page"):
            self.send(f"{domain}.enable")
        self.resize(1280, 900)
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        try:
            if failure is not None:
                print(f"The page showed:\n{self.text()[:3000]}\nScript errors: {self.errors}")
        finally:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
            self.profile.cleanup()
        expect(failure is not None or not self.errors, self.errors)

    def send(self, method: str, **parameters: object) -> dict[str, Any]:
        self.number += 1
        message = {"id": self.number, "method": method, "params": parameters, **self.session}
        self.process.stdin.write(json.dumps(message).encode() + b"\0")
        while True:
            while b"\0" not in self.buffer:
                expect(select.select([self.process.stdout], [], [], TIMEOUT)[0], f"Chromium did not answer {method}")
                chunk = self.process.stdout.read(1 << 20)
                expect(chunk, "Chromium has exited")
                self.buffer += chunk
            text, self.buffer = self.buffer.split(b"\0", 1)
            reply = json.loads(text)
            entry = reply.get("params", {}).get("entry", {})
            # A refused call is reported as a network error, and the page handles it.
            if reply.get("method") == "Runtime.exceptionThrown" or (
                entry.get("level") == "error" and entry["source"] != "network"
            ):
                self.errors.append(reply["params"])
            if reply.get("id") == self.number:
                expect("error" not in reply, reply)
                return reply["result"]

    def evaluate(self, expression: str) -> Any:
        reply = self.send("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        expect("exceptionDetails" not in reply, reply)
        return reply["result"].get("value")

    def open(self, url: str) -> None:
        self.send("Page.navigate", url=url)

    def resize(self, width: int, height: int, scheme: str = "light") -> None:
        self.send("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        self.send("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def text(self, selector: str = "body") -> str:
        return self.evaluate(
            f"[...document.querySelectorAll({json.dumps(selector)})].map(e => e.innerText).join('\\n')"
        )

    def sees(self, text: str, selector: str = "body") -> None:
        wait_until(f"{selector} shows {text!r}", lambda: text in self.text(selector), 0.05)

    def center(self, selector: str, label: str | None = None) -> tuple[float, float]:
        """Waits for an enabled element, scrolls to it, and returns its center."""
        script = f"""(() => {{
            const label = {json.dumps(label)}, root = document.querySelector("dialog[open]") ?? document;
            const found = [...root.querySelectorAll({json.dumps(selector)})]
                .find(e => !e.disabled && (label === null || e.innerText === label));
            found?.scrollIntoView({{block: "nearest"}});
            const box = found?.getBoundingClientRect();
            return box && [box.x + box.width / 2, box.y + box.height / 2];
        }})()"""
        return wait_until(f"there is {label or selector}", lambda: self.evaluate(script), 0.05)

    def mouse(self, kind: str, x: float, y: float) -> None:
        self.send("Input.dispatchMouseEvent", type=f"mouse{kind}", x=x, y=y, button="left", clickCount=1)

    def click(self, label: str, selector: str = "button, a, label") -> None:
        # The position is taken twice, because a page that has just been drawn can still move.
        wait_until("the page is at rest", lambda: self.center(selector, label) == self.center(selector, label), 0.05)
        x, y = self.center(selector, label)
        self.mouse("Pressed", x, y)
        self.mouse("Released", x, y)

    def type(self, selector: str, text: str) -> None:
        """Replaces the text of an input."""
        self.center(selector)
        self.evaluate(f"(e => {{ e.focus(); e.select(); }})(document.querySelector({json.dumps(selector)}))")
        self.send("Input.insertText", text=text)

    def choose(self, selector: str, value: str) -> None:
        """Selects an option of a menu."""
        self.center(selector)
        change = f"e.value = {json.dumps(value)}; e.dispatchEvent(new Event('change', {{ bubbles: true }}));"
        self.evaluate(f"(e => {{ {change} }})(document.querySelector({json.dumps(selector)}))")

    def press(self, key: str, modifiers: int = 0) -> None:
        event = {"key": key, "code": key, "windowsVirtualKeyCode": KEYS[key], "modifiers": modifiers}
        self.send("Input.dispatchKeyEvent", type="keyDown", text="\r" if key == "Enter" else "", **event)
        self.send("Input.dispatchKeyEvent", type="keyUp", **event)

    def visit(self, title: str) -> None:
        """Opens a page of the current cluster, and waits until it is drawn."""
        self.click(title, "nav a")
        self.center(f"#page-{title.lower()} :is(.card, .empty)")

    def screenshot(self, path: Path) -> None:
        path.write_bytes(base64.b64decode(self.send("Page.captureScreenshot")["data"]))
