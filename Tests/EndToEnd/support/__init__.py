"""The code that the end-to-end scripts share. Tests/README.md lists its modules.

Each folder of scripts has a symbolic link to this package, so that a script finds it when it is run by its path.
"""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
