"""Functions of the apt script's parts, called alone, under each awk that a Debian may have."""

from pathlib import Path

from nanny_ops.machine.run import run
from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.processes import TIME_LIMIT


def call(awk: Path, parts: tuple[str, ...], text: str, work: Path) -> list[str]:
    """Run shell text after some parts were read, with ``$work`` set; return the lines that it prints."""
    read = "".join(f'. "{FOLDER}/{part}.sh"\n' for part in ("architectures", *parts))
    done = run(["sh", "-c", f"work={work}\n{read}{text}"], timeout=TIME_LIMIT, env={"PATH": f"{awk}:/usr/bin:/bin"})
    assert done.exit_code == 0, done.stderr.decode()
    return done.stdout.decode().splitlines()
