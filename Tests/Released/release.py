"""The files of the last release, which come from Git, and the breaks that the changelog has listed since."""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
VERSION, COMMIT = "0.6.0", "b39eb18c"


def extract(folder: Path, *paths: str) -> None:
    """Copies files and folders of the release into a folder."""
    archive = subprocess.run(["git", "-C", ROOT, "archive", COMMIT, *paths], stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        sys.exit(f"The files of commit {COMMIT} cannot be read. Use a full clone (git fetch --unshallow).")
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)


def changelog_names() -> list[str]:
    """Everything that the changelog has in backticks above the section of the release."""
    later, heading, _ = (ROOT / "CHANGELOG.md").read_text().partition(f"\n## {VERSION} ")
    if not heading:
        sys.exit(f"CHANGELOG.md has no section for release {VERSION}.")
    return [" ".join(text.split()) for text in re.findall(r"`([^`]+)`", re.sub(r"(?s)```.*?```", "", later))]
