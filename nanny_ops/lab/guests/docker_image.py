"""The lab's Debian 13 with Debian's own Docker engine, Compose and registry.

The engine rewrites the firewall of its network namespace. So the image enables nothing, and only :func:`equip` does, in
a container, which always has a network namespace of its own.
"""

import hashlib
from pathlib import Path

from nanny_ops.lab.guests import registry
from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.guests.registry import Registry
from nanny_ops.lab.guests.service_image import INSTALL, install
from nanny_ops.lab.images.image import made_once
from nanny_ops.lab.images.machine_image import machine_image

#: Debian 12 has only Compose 1.
SUITE = "trixie"
PACKAGES = ("docker.io", "docker-cli", "docker-compose", "docker-registry", "iptables", "busybox-static", "curl")
PODMAN = ("podman", "crun", "uidmap", "dbus-user-session", "libpam-systemd")
UNITS = ("containerd.service", "docker.service", "docker-registry.service")
REGISTRY = f"""version: 0.1
storage: {{filesystem: {{rootdirectory: {registry.FOLDER}}}, maintenance: {{uploadpurging: {{enabled: false}}}}}}
http: {{addr: "{registry.ADDRESS}"}}
"""


def docker_image(cache: Path) -> Path:
    """Return the directory of the image, building it on first use; nothing is started then. Raises MachineError."""
    base = machine_image(cache, SUITE)
    recipe = hashlib.sha256(f"{base.name}\n{PACKAGES}\n{INSTALL}".encode()).hexdigest()[:12]
    return made_once(cache / f"docker-{SUITE}-{recipe}", lambda root: install(base, root, PACKAGES, SUITE))


def podman_image(cache: Path) -> Path:
    """Return the same image with Debian's Podman, also for users. Raises MachineError."""
    base = docker_image(cache)
    recipe = hashlib.sha256(f"{base.name}\n{PODMAN}".encode()).hexdigest()[:12]
    return made_once(cache / f"podman-{SUITE}-{recipe}", lambda root: install(base, root, PODMAN, SUITE))


def equip(container: Container, folder: Path) -> Registry:
    """Let a new container of that image start the engine at each boot, and a registry that serves ``folder``.

    The folder is outside the container's snapshots, and several containers may share it. The engine's own files are
    inside: on the lab's overlay it copies each layer, which costs little with tiny images.
    """
    root = container.rootfs
    folder.mkdir(parents=True, exist_ok=True)
    container.configure(
        "lxc.mount.auto = cgroup:rw:force",
        f"lxc.mount.entry = {folder} {registry.FOLDER.lstrip('/')} none bind,create=dir 0 0",
    )
    (root / "etc/docker/registry/config.yml").write_text(REGISTRY)
    for unit in UNITS:
        (root / "etc/systemd/system/multi-user.target.wants" / unit).symlink_to(f"/usr/lib/systemd/system/{unit}")
    (root / "usr/local/bin/lab-image").write_text(f"#!/usr/bin/python3\n{Path(registry.__file__).read_text()}")
    (root / "usr/local/bin/lab-image").chmod(0o755)
    return Registry(folder, root / "usr/bin/busybox")
