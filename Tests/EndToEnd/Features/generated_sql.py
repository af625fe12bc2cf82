"""Generates SQL whose meaning depends on the settings, the encoding and the state of its session."""

import codecs
from dataclasses import dataclass, field
from random import Random

TABLES = ("{home}.t", "other.t")
COLUMNS = "(id int, v varchar(200), d date, s {timestamp} NULL)"
# In Big5, GBK and Shift JIS, the second byte of one of these characters is a backslash.
WIDE = ("成功", "表", "乗")
PIECES = (
    "café",
    "a;  b",
    "it''s",
    "\\\\",
    "\\n",
    "-- c",
    "/* c */",
    '"q"',
    "$1",
    "?",
    "\n.quit\n",
    "\n\\q\n",
    "#",
    "`",
)


def settings(random: Random, is_postgresql: bool) -> dict[str, str]:
    """Returns values for the parameters that change how input is read."""
    choices = {
        "time_zone": ("+00:00", "+05:30"),
        "sql_mode": ("TRADITIONAL", "NO_BACKSLASH_ESCAPES", "ANSI"),
    }
    if is_postgresql:
        choices = {
            "datestyle": ("'ISO, DMY'", "'German'", "'SQL, DMY'"),
            "timezone": ("'Asia/Kolkata'", "'America/St_Johns'"),
            "search_path": ("other, public", "public"),
            "standard_conforming_strings": ("on", "on", "off"),
        }
    return {name: random.choice(values) for name, values in choices.items()}


@dataclass
class Script:
    statements: list[str] = field(default_factory=list)

    def text(self, start: int = 0, end: int | None = None) -> str:
        return "".join(f"{statement};\n" for statement in self.statements[start:end])


def values(random: Random, is_postgresql: bool, is_wide: bool) -> tuple[str, str, str]:
    """Returns a text, a date and a time as SQL."""
    text = "'" + "".join(random.choices(PIECES + WIDE * is_wide, k=random.randint(1, 4))) + "'"
    day = f"'0{random.randint(1, 4)}/0{random.randint(5, 9)}/2027'" if is_postgresql else "'2027-04-03'"
    return (
        random.choice((text, f"concat({text}, 'é')")),
        day,
        f"'2027-04-03 {random.randint(10, 23)}:00'",
    )


def script(random: Random, is_postgresql: bool, is_wide: bool, has_state: bool) -> Script:
    """Returns statements for the tables `t`; with `has_state`, the later ones depend on the session."""
    changes = [
        "SET search_path = other",
        "SET datestyle = 'ISO, MDY'",
        "SET timezone = 'Asia/Tokyo'",
    ]
    changes = changes if is_postgresql else ["USE other", "SET time_zone = '-03:00'", "SET sql_mode = ''"]
    result = Script([changes[0]] if has_state else [])
    for number in range(1, random.randint(5, 12)):
        insert = f"INSERT INTO t VALUES ({number}, {', '.join(values(random, is_postgresql, is_wide))})"
        choices = [
            [insert],
            [insert],
            [f"/* a; ' */ {insert} -- b; '\n"],
            [f"DELETE FROM t WHERE id = {number - 2}"],
        ]
        if has_state:
            choices += [
                [random.choice(changes)],
                ["BEGIN", insert, random.choice(("COMMIT", "ROLLBACK"))],
            ]
        result.statements += random.choice(choices)
    result.statements += [f"INSERT INTO t VALUES (99, {', '.join(values(random, is_postgresql, is_wide))})"]
    return result


def saved(random: Random, text: str) -> bytes:
    """Encodes a text as some editor would."""
    return random.choice((text.encode(), codecs.BOM_UTF8 + text.encode(), text.encode("utf-16")))
