"""Takes the pod of a dead node out of all Services, long before Kubernetes notices the loss.

Like the node controller, this sets the pod's condition Ready to False. A kubelet that is alive restores the condition,
so a wrong verdict does not last, and no pod has to undo one. The probe is a TCP handshake, which the kernel answers
however slow Borealis is, and which does not wait for the election of a leader.
"""

import socket
import time
from concurrent.futures import ThreadPoolExecutor

from release import Object, Release, is_serving
from system import API_PORT

# All durations are in seconds.
PROBE_INTERVAL = 1
PROBE_TIMEOUT = 1.5
SILENCE_LIMIT = 5
LIST_INTERVAL = 5
# One of the API servers may have been on the dead node.
REQUEST_TIMEOUT = 3
# A silent pod whose kubelet has restored the condition is left alone for this long.
BACKOFF = 300


def is_reachable(address: str) -> bool:
    try:
        socket.create_connection((address, API_PORT), PROBE_TIMEOUT).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return True


class Peers:
    def __init__(self, release: Release) -> None:
        self.release = release
        # The other pods by their addresses, and the time at which each silent address counts as dead.
        self.pods: dict[str, Object] = {}
        self.deadlines: dict[str, float] = {}
        self.is_serving = False
        self.next_list = 0.0

    def check(self) -> None:
        began = time.monotonic()
        with ThreadPoolExecutor(len(self.pods) or 1) as pool:
            answers = dict(zip(self.pods, pool.map(is_reachable, self.pods), strict=True))
        # A pod that reaches no other pod is probably the one that is cut off.
        silent = [address for address in answers if not answers[address]] if any(answers.values()) else []
        self.deadlines = {address: self.deadlines.get(address, began + SILENCE_LIMIT) for address in silent}
        dead = [one for one in silent if began >= self.deadlines[one] and is_serving(self.pods[one])]
        if dead or began >= self.next_list:
            self.list_pods()
        for address in dead:
            # A pod that is out of the Services itself could remove the last one.
            if self.is_serving and address in self.pods and is_serving(self.pods[address]):
                self.mark_unready(self.pods[address])
                self.deadlines[address] = began + BACKOFF

    def list_pods(self) -> None:
        pods = self.release.select("pods", "machine", REQUEST_TIMEOUT)
        own = pods.pop(self.release.pod, None)
        self.is_serving = own is not None and is_serving(own)
        self.pods = {pod["status"]["podIP"]: pod for pod in pods.values() if pod["status"].get("podIP")}
        self.next_list = time.monotonic() + LIST_INTERVAL

    def mark_unready(self, pod: Object) -> None:
        name = pod["metadata"]["name"]
        change = {"status": "False", "reason": "Unreachable", "message": f"{self.release.pod} cannot reach this pod."}
        change["lastTransitionTime"] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        conditions = [one | change if one["type"] == "Ready" else one for one in pod["status"]["conditions"]]
        # With the version, Kubernetes refuses the request if the pod has changed or has been replaced.
        metadata = {"resourceVersion": pod["metadata"]["resourceVersion"]}
        patch = {"metadata": metadata, "status": {"conditions": conditions}}
        self.release.request("PATCH", f"pods/{name}/status", patch, REQUEST_TIMEOUT)
        print(f"warning: the pod {name} is unreachable, so it gets no new connections until its node reports it ready")
