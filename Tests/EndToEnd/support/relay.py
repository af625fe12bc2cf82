"""A TCP proxy in front of one address, which delays, swallows or cuts what passes."""
import random, socket, threading, time


class Proxy:
    """Set `fault` to None, "delay", "blackhole" (nothing passes, and nobody is told) or "cut" (in the middle of a message)."""

    def __init__(self, host, port, listen=None):
        self.target, self.fault, self.cuts = (host, port), None, 0
        self.listener = socket.create_server((listen or host, 0))
        self.address = "%s:%d" % self.listener.getsockname()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                near = self.listener.accept()[0]
            except OSError:
                return
            try:
                far = socket.create_connection(self.target)
            except OSError:
                near.close()
                continue
            for source, sink in ((near, far), (far, near)):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self.carry, args=(source, sink), daemon=True).start()

    def carry(self, source, sink):
        try:
            while part := source.recv(1 << 16):
                while self.fault == "blackhole":
                    time.sleep(0.05)
                if self.fault == "delay":
                    time.sleep(random.uniform(0, 0.05))
                if self.fault == "cut" and random.random() < 0.05:
                    self.cuts += 1
                    sink.sendall(part[: random.randrange(len(part))])
                    break
                sink.sendall(part)
        except OSError:
            pass
        for end in (source, sink):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def close(self):
        self.fault = None
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
