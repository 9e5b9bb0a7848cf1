"""The source of a control plane that is one version ahead of the agents under test."""

import re
import shutil
from pathlib import Path

import nanny_ops

VERSION = "99.0.0"
#: The records for agents that get a field which no agent knows, by their modules.
EXTENDED = {"patch": "PatchRecord", "order": "OrderRecord", "reboot": "RebootRecord", "operation": "AckAnswer"}


def next_version(folder: Path) -> dict[str, str]:
    """Write a package with another version, other scripts and further fields; return the variable that selects it.

    Its scripts fail at once, so a patch succeeds only with the agent's own. A forked program ignores the variable.
    """
    package = folder / "nanny_ops"
    shutil.copytree(Path(nanny_ops.__file__).parent, package)
    _edit(package / "__init__.py", r'__version__ = ".*"', f'__version__ = "{VERSION}"')
    _edit(package / "patch_scripts/common.sh", r"^set -u$", "echo 'This is the next version.' >&2; exit 99")
    for module, record in EXTENDED.items():
        docstring = rf'^class {record}\b.*\n    """(?s:.*?)"""\n'
        _edit(package / f"protocol/{module}.py", docstring, r'\g<0>    later_field: str = "unknown"\n')
    return {"PYTHONPATH": str(folder)}


def _edit(path: Path, pattern: str, replacement: str) -> None:
    text, count = re.subn(pattern, replacement, path.read_text(), flags=re.MULTILINE)
    assert count == 1, f"{path.name} has {pattern} {count} times"
    path.write_text(text)
