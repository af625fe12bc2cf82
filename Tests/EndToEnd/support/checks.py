"""The checks with which a scenario fails."""


class Failure(Exception):
    """The product has not done what the test expects."""


def expect(condition: object, message: object) -> None:
    if not condition:
        raise Failure(str(message))


def equal(actual: object, expected: object) -> None:
    expect(actual == expected, f"expected {expected!r}, but got {actual!r}")


def contains(text: str, *parts: str) -> None:
    for part in parts:
        expect(part in text, f"'{part}' is missing from:\n{text}")
