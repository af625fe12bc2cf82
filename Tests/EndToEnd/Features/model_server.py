"""A mock of the OpenAI, SageMaker and Comprehend protocols on the loopback.

As a program, it prints its URL and serves until its input is closed.
"""

import csv
import io
import json
import sys
import threading
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

KEY = "mock-key"


def vector(text: str) -> list[float]:
    return [len(text), zlib.crc32(text.encode()) % 1000]


class ModelServer(ThreadingHTTPServer):
    """Counts its requests, and leaves them unanswered while `answering` is clear."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.requests, self.answering = f"http://127.0.0.1:{self.server_port}", 0, threading.Event()
        self.answering.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *arguments: Any) -> None:
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(*arguments)


class Handler(BaseHTTPRequestHandler):
    server: ModelServer

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.requests += 1
        self.server.answering.wait()
        status, answer = self.answer(body, self.headers["Authorization"] or "")
        encoded = (answer if isinstance(answer, str) else json.dumps(answer)).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(encoded)))
        self.end_headers()
        self.wfile.write(encoded)

    def answer(self, body: str, authorization: str) -> tuple[int, object]:
        if self.path == "/v1/embeddings" and authorization == f"Bearer {KEY}":
            if "" in json.loads(body)["input"]:
                return 400, {"error": {"message": "'$.input' is invalid."}}
            data = [{"index": i, "embedding": vector(text)} for i, text in enumerate(json.loads(body)["input"])]
            return 200, {"data": data[::-1]}
        if self.path == "/v1/chat/completions" and authorization == f"Bearer {KEY}":
            return 200, {"choices": [{"message": {"content": json.loads(body)["messages"][0]["content"].upper()}}]}
        if self.path == "/endpoints/mock/invocations" and "/sagemaker/aws4_request" in authorization:
            return 200, "".join(f"{sum(map(len, row))}\n" for row in csv.reader(io.StringIO(body, newline="")))
        is_sentiment = self.headers["X-Amz-Target"] == "Comprehend_20171127.BatchDetectSentiment"
        if is_sentiment and "/comprehend/aws4_request" in authorization and len(json.loads(body)["TextList"]) <= 25:
            labels = ["Positive" if "love" in text else "Negative" for text in json.loads(body)["TextList"]]
            results = [{"Index": i, "Sentiment": x.upper(), "SentimentScore": {x: 0.75}} for i, x in enumerate(labels)]
            return 200, {"ResultList": results, "ErrorList": []}
        return 401, f"refused: {authorization}"

    def log_message(self, *_: object) -> None:
        pass


if __name__ == "__main__":
    sys.stdout.write(ModelServer().url + "\n")
    sys.stdout.flush()
    sys.stdin.read()
