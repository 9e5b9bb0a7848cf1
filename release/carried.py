"""The files that the collection ``nanny.ops`` bundles from this project, so that its role ``patch`` stands alone.

``python -m release.carried --write`` writes them into the role: each part of the patch scripts once, and one data file
with the distributions of each script, the code that supervises a script in a target, and the patterns of secrets. It
also copies the modules that compare profiles, and the definition of access. ``--check`` compares them.
"""

import json
import sys
from pathlib import Path
from typing import Any

from nanny_ops.diagnosis import comparison, profile
from nanny_ops.machine import remains
from nanny_ops.machine.packages import note
from nanny_ops.machine.targets import container_scripts, script_run, target
from nanny_ops.patch_scripts import assembled
from nanny_ops.patch_scripts.distribution import SERVED, UNSERVED
from nanny_ops.protocol import patch, patch_report
from nanny_ops.protocol.logic import package_list
from nanny_ops.protocol.pve import pve_access
from nanny_ops.protocol.text import redaction
from release.source import ROOT

FOLDER = ROOT / "ansible/collections/ansible_collections/nanny/ops/roles/patch/files"
_PLUGIN_UTILS = "ansible_collections.nanny.ops.plugins.plugin_utils"
_HEAD = """# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# A copy of nanny_ops/{}, written by ./run docs.
"""


def modules() -> dict[Path, bytes]:
    """Return the copies of the modules by their paths."""
    copies = {}
    for source in (Path(comparison.__file__), Path(profile.__file__)):
        text = source.read_text().replace("from nanny_ops.diagnosis import", f"from {_PLUGIN_UTILS} import")
        copies[FOLDER.parents[2] / "plugins/plugin_utils" / source.name] = (
            _HEAD.format(f"diagnosis/{source.name}") + text
        ).encode()
    definition = _HEAD.format("protocol/pve/pve_access.py") + Path(pve_access.__file__).read_text()
    copies[FOLDER.parents[2] / "plugins/module_utils/pve_definition.py"] = definition.encode()
    head = b"# A copy of nanny_ops/machine/remains.py, written by ./run docs.\n"
    copies[FOLDER.parents[1] / "agent/files/remains"] = head + Path(remains.__file__).read_bytes()
    return copies


def data() -> dict[str, Any]:
    """Return the content of the JSON data file."""
    return {
        "served": {name: list(words) for name, words in SERVED.items()},
        "unserved": UNSERVED,
        "needed": container_scripts.NEEDED,
        "alive": container_scripts.ALIVE,
        "supervise": container_scripts.SUPERVISE,
        "halt": container_scripts.HALT,
        "environment": {**target.SCRIPT_ENVIRONMENT, "PATH": target.STANDARD_PATH},
        "meant": {str(code): [word, outcome.value] for code, (word, outcome) in script_run.EXIT_OUTCOMES.items()},
        "timeout_codes": list(script_run.ENDED_BY_TIMEOUT),
        "output_cap": patch.OUTPUT_CAP,
        "timeout": {"default": patch.DEFAULT_TIMEOUT, "longest": patch.MAX_TIMEOUT},
        "most": {
            "notes": note.MAX_NOTES,
            "note": note.MAX_NOTE,
            "left": patch_report.MAX_LEFT,
            "paths": patch_report.MAX_PATHS,
            "steps": patch_report.MAX_STEPS,
            "packages": package_list.MAX_PACKAGES,
        },
        "include_line": assembled.LINE.pattern.decode(),
        "secrets": [[sign.pattern, folded] for _, folded, sign in redaction.SIGNS],
    }


def files() -> dict[str, bytes]:
    """Return the bundled files by path below :data:`FOLDER`; no suffix, as ansible-test has rules for those."""
    scripts = {name.removesuffix(".sh") for name in assembled.scripts()}
    included = {part.decode() for name in scripts for part in assembled.LINE.findall(_source(name))}
    carried = {f"parts/{name}": _source(name) for name in sorted(scripts | included)}
    return carried | {"carried.json": json.dumps(data(), indent=2).encode() + b"\n"}


def _source(name: str) -> bytes:
    return (assembled.FOLDER / f"{name}.sh").read_bytes()


def differing(folder: Path = FOLDER) -> list[str]:
    """Return the paths in a directory that are missing, different or extra."""
    wanted = files()
    there = {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    return sorted(name for name in wanted.keys() | there.keys() if wanted.get(name) != there.get(name))


def write(folder: Path = FOLDER) -> None:
    """Write the bundled files to a directory and remove all others."""
    for name in differing(folder):
        (folder / name).unlink(missing_ok=True)
    for name, content in files().items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)


def main(arguments: list[str]) -> int:
    """Write with ``--write``, compare with ``--check``; return an exit code."""
    copies = modules()
    if arguments == ["--write"]:
        write()
        for path, content in copies.items():
            path.write_bytes(content)
        return 0
    if arguments == ["--check"]:
        if found := differing() + [path.name for path, content in copies.items() if path.read_bytes() != content]:
            sys.stderr.write(f"There are outdated copies ({', '.join(found)}); type ./run docs\n")
        return 1 if found else 0
    sys.stderr.write("usage: python -m release.carried --write | --check\n")
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
