"""shims.py: compiles the C files of this folder into libraries for LD_PRELOAD.

Belongs here: the compiler's command. Never here: what a library does (its C file).
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path


def shim(name: str, folder: Path) -> Path:
    library, source = folder / f"{name}.so", Path(__file__).with_name(f"{name}.c")
    subprocess.run([shutil.which("cc") or "clang", "-shared", "-fPIC", "-o", library, source], check=True)
    return library
