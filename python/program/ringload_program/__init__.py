"""The command `ringload` of the wheel that carries the program and its Node.

It is a package of its own, so that the command starts without importing the Python client.
"""

import os
import sys
from pathlib import Path


def main() -> None:
    """Replaces this process by the program, which so gets its signals and gives its exit code."""
    tree = Path(__file__).resolve().parent
    node = tree / "libexec" / "node"
    program = tree / "lib" / "node_modules" / "ringload" / "dist" / "cli" / "main.js"
    os.execv(node, [str(node), str(program), *sys.argv[1:]])
