"""Assemble patch scripts to single files, with their shared parts included."""

import re
from functools import cache
from pathlib import Path

FOLDER = Path(__file__).parent
#: Parts that several scripts share; none is a script itself.
SHARED = (
    "common.sh", "proxy.sh", "room.sh", "services.sh", "inventory.sh", "versions.sh", "steps.sh", "cause.sh", "rpm.sh",
    "profile.sh", "next_boot.sh", "boot_loader.sh", "boot_report.sh", "downloads.sh", "node.sh", "runtime.sh",
    "init_scripts.sh", "boot_devices.sh", "coverage.sh", "loaded_code.sh", "other_release.sh", "boot_network.sh",
    "vendors.sh", "saved.sh", "save.sh", "downgrade.sh", "originals.sh", "pins.sh", "recorded_pins.sh",
    "manager.sh", "unsupplied.sh", "overwritten.sh", "architectures.sh",
)  # fmt: skip
#: The parts of one package manager.
PARTS = ("apt_", "rpm_", "dnf_", "zypper_", "apk_")
#: Lists the services of a target without systemd; the health check needs it too.
INIT_SCRIPTS = FOLDER / "init_scripts.sh"
#: Finds the modules that interpreters have loaded; the search for suspects needs it too.
LOADED_CODE = FOLDER / "loaded_code.sh"
#: The line that is replaced by a part; a script that runs from this folder reads the file instead.
LINE = re.compile(rb'^\. "\$\{0%/\*\}/([a-z_]+)\.sh"\n', re.MULTILINE)
#: The comment after the name of a function, which compact() keeps; the request to a VM has no room for those.
_PARAMETERS = re.compile(r"^(\w+\(\) [{(]) # .*", re.MULTILINE)
#: The last line that :func:`next_boot_script` prints; without it, the check was cut off.
NEXT_BOOT_END = "checked"
#: The line by which :func:`next_boot_script` asks for :func:`network_script`; both do not fit into one request to a VM.
NEXT_BOOT_NODE = "is a node"


def assembled(script: str) -> bytes:
    """Return an assembled script by its file name. Raises ValueError if it includes a part more than once."""
    own = (FOLDER / script).read_bytes()
    named = LINE.findall(own)
    if len(named) != len(set(named)):
        raise ValueError(f"{script} includes a part more than once.")
    return LINE.sub(lambda line: (FOLDER / f"{line[1].decode()}.sh").read_bytes(), own)


def release_script() -> bytes:
    """Return the script that upgrades Debian to its next release; agents have it, so it is none of :func:`scripts`."""
    return assembled("apt_release.sh")


def profile_script() -> str:
    """Return a script that only prints the profile of a target."""
    return f"{functions('init_scripts', 'profile')}\nlist_profile"


def functions(*parts: str) -> str:
    """Return some parts for a query of the job, without what only patch scripts need."""
    texts = ((FOLDER / f"{part}.sh").read_text("ascii") for part in parts)
    return compact("".join(text.partition("# --- for patch scripts only")[0] for text in texts))


def appliance_function() -> str:
    """Return the shell function ``appliance`` as the scripts have it."""
    return _common_function("appliance")


def restart_functions() -> str:
    """Return the shell functions that decide whether a service may be restarted, and that restart it."""
    common = (FOLDER / "common.sh").read_text("ascii")
    start = common.index("\nawk_matches='")
    matches = common[start : common.index("\n'\n", start) + 3]
    return matches + (FOLDER / "services.sh").read_text("ascii").partition("\nnamed_services() {")[0] + "\n"


def _common_function(name: str) -> str:
    text = (FOLDER / "common.sh").read_text("ascii")
    start = text.index(f"\n{name}() {{\n") + 1
    return text[start : text.index("\n}\n", start) + 3]


def next_boot_script() -> str:
    """Return a script that prints what the next boot of a target would lack, a problem on each line."""
    checks = "if read_kernels; then check_passphrase; boot_problems; fi"
    return _boot_script(f"check_network() {{ echo {NEXT_BOOT_NODE}; }}; {checks}")


def network_script() -> str:
    """Return a script that prints what the network of a node would lack after the next boot, in the same form."""
    return _boot_script("check_network", ("boot_network.sh",))


def kernel_script() -> str:
    """Return a script that prints what a boot of the kernel ``$1`` would lack, whatever the boot loader starts."""
    return _boot_script('running=$(uname -r) boot_kernels=$(installed_kernels); check_installed_kernel "$1"')


@cache  # each look at a target sends it
def _boot_script(check: str, parts: tuple[str, ...] = ("boot_loader.sh", "boot_devices.sh")) -> str:
    in_container = _common_function("in_container")
    checks = _PARAMETERS.sub(r"\1", "".join((FOLDER / name).read_text("ascii") for name in ("next_boot.sh", *parts)))
    run = f"{{ {check}; echo {NEXT_BOOT_END}; }} | unaccepted"
    return compact(f"export LC_ALL=C\nroot=${{NANNY_ROOT:-}}\n{in_container}{checks}{run}")


def compact(script: str) -> str:
    """Return a script without comments and indentation, to be passed as an argument."""
    return "\n".join(line.strip() for line in script.splitlines() if line and not line.lstrip().startswith("#"))


def scripts() -> list[str]:
    """Return the file names of all scripts."""
    return sorted(
        path.name for path in FOLDER.glob("*.sh") if path.name not in SHARED and not path.name.startswith(PARTS)
    )
