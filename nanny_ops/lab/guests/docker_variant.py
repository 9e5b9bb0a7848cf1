"""The kinds of Docker that a guest of the lab can have: either image store, with Debian's Compose or a current one."""

import json
import shutil
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.lab.images.image import made_once, must

#: The release of Compose that is taken from conda-forge, whose build calls itself "dev".
CURRENT_COMPOSE = "5.5.1"
#: Docker looks here before it looks for Debian's plugin.
PLUGIN = "usr/local/lib/docker/cli-plugins/docker-compose"
#: Seconds to download it.
DEADLINE = 900
#: The lab's guests are on an overlay, and a second one cannot write to that; ``native`` copies each layer.
_CONTAINERD = {"features": {"containerd-snapshotter": True}, "storage-driver": "native"}


@dataclass(frozen=True)
class Variant:
    """An image store and a version of Compose."""

    has_containerd_store: bool = False
    has_current_compose: bool = False

    def __str__(self) -> str:
        """Return its name, such as ``containerd-current``."""
        store = "containerd" if self.has_containerd_store else "classic"
        return f"{store}-{'current' if self.has_current_compose else 'debian'}"

    def write(self, root: Path, cache: Path) -> None:
        """Give it to the files of a guest; another store needs a restart of the engine. Raises MachineError."""
        (root / "etc/docker/daemon.json").write_text(json.dumps(_CONTAINERD if self.has_containerd_store else {}))
        plugin = root / PLUGIN
        if not self.has_current_compose:
            plugin.unlink(missing_ok=True)
        elif not plugin.exists():
            plugin.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(current_compose(cache), plugin)


#: What Debian 13 installs, and what Docker's own packages install today.
DEBIAN, TODAY = Variant(), Variant(has_containerd_store=True, has_current_compose=True)
VARIANTS = {
    str(variant): variant
    for variant in (DEBIAN, Variant(has_current_compose=True), Variant(has_containerd_store=True), TODAY)
}


def current_compose(cache: Path) -> Path:
    """Return the program of a current Compose, downloading it on first use. Raises MachineError."""

    def download(prefix: Path) -> None:
        if (micromamba := shutil.which("micromamba")) is None:
            raise MachineError(f"Compose {CURRENT_COMPOSE} comes from conda-forge. Install micromamba, which gets it.")
        options = ["--quiet", "--yes", "--no-deps", "--override-channels", "--channel", "conda-forge"]
        must([micromamba, "create", *options, "--prefix", str(prefix), f"docker-compose=={CURRENT_COMPOSE}"], DEADLINE)

    return made_once(cache / f"compose-{CURRENT_COMPOSE}", download) / "bin/docker-compose"
