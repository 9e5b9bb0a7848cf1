"""Put the application into a guest's files, and offer it releases."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

#: What the next ``update`` meets. The first six begin to install; the others change nothing. Of those, ``no_script``
#: and ``rate_limit`` end with the exit code 0, as the real ones do.
Release = Literal[
    "good",
    "breaks",
    "loses_data",
    "build_fails",
    "no_download",
    "hangs",
    "no_script",
    "rate_limit",
    "too_small",
    "disk_full",
    "wrong_system",
    "disabled",
    "question",
]
#: How ``update`` names its script: by the whole address, as until August 2026, by variables, or in no readable way.
Form = Literal["address", "variables", "unknown"]
NOTES = "Buy milk."
_FOLDER = Path(__file__).parent
_SCRIPTS = "https://raw.githubusercontent.com/community-scripts/ProxmoxVE/main"


@dataclass(frozen=True)
class Application:
    """The application of the guest whose files are below ``rootfs``; a guest has one, since it has one ``update``."""

    rootfs: Path
    name: str = "demo-notes"
    port: int = 3000

    @property
    def start_command(self) -> str:
        """Return the shell line that starts it in the guest; without systemd, the guest's init needs that line too."""
        return f"sh /{self._host}/service.sh start"

    def install(self, version: str = "1.0.0", form: Form = "variables") -> None:
        """Write its code, data, unit, version file and ``update``. It is not started, and has no newer release."""
        server = (_FOLDER / "server.pl").read_text()
        self._write(f"opt/{self.name}/server.pl", server)
        self._write(f"opt/{self.name}/data/notes", NOTES)
        self._write(f"root/.{self.name}", f"{version}\n")
        command = f"/usr/bin/perl /opt/{self.name}/server.pl /opt/{self.name} {self.port}"
        unit = f"[Service]\nExecStart={command}\n\n[Install]\nWantedBy=multi-user.target\n"
        self._write(f"etc/systemd/system/{self.name}.service", unit)
        self._write(f"{self._host}/server.pl", server)
        for script in ("fetch.sh", "service.sh", "updater.sh"):
            text = (_FOLDER / script).read_text("utf-8")
            self._write(f"{self._host}/{script}", f"name={self.name} port={self.port}\n{text}")
        self._write("usr/bin/update", self._update(form), mode=0o755)
        self.offer(version)

    def offer(self, version: str, release: Release = "good", form: Form = "variables") -> None:
        """Make a version the newest. The offer is a file of the guest, so a rollback returns to the earlier one.

        An ``update`` that has installed it rewrites itself in that form, as the real one does.
        """
        self._write(f"{self._host}/update", self._update(form), mode=0o755)
        self._write(f"{self._host}/version", f"{version}\n")
        self._write(f"{self._host}/release", f"{release}\n")

    def version(self) -> str:
        """Return what its version file says."""
        return (self.rootfs / f"root/.{self.name}").read_text().strip()

    def has_data(self) -> bool:
        """Return whether its notes are in their place."""
        return (self.rootfs / f"opt/{self.name}/data/notes").exists()

    @property
    def _host(self) -> str:
        """Return the folder that stands for the code host."""
        return f"srv/{self.name}-releases"

    def _update(self, form: Form) -> str:
        fetch = f'sh "${{NANNY_ROOT:-}}/{self._host}/fetch.sh"'
        if form == "address":
            return f'bash -c "$({fetch} {_SCRIPTS}/ct/{self.name}.sh)"\n'
        if form == "unknown":
            return f'#!/bin/sh\nbash -c "$({fetch} --application {self.name})"\n'
        return (
            f'#!/usr/bin/env bash\nexport UPDATE_SCRIPT_NAME="{self.name}"\nexport COMMUNITY_SCRIPTS_URL="{_SCRIPTS}"\n'
            f'bash -c "$({fetch} "${{COMMUNITY_SCRIPTS_URL}}/ct/${{UPDATE_SCRIPT_NAME}}.sh")"\n'
        )

    def _write(self, name: str, text: str, mode: int = 0o644) -> None:
        """Write a file, which gets the owner of the guest's files, as do its new folders."""
        path = self.rootfs / name
        folders = [folder for folder in reversed(path.parents) if not folder.exists()]
        for folder in folders:
            folder.mkdir(mode=0o755)
        path.write_text(text, "utf-8")
        path.chmod(mode)
        owner = self.rootfs.stat()
        for made in (*folders, path):
            os.chown(made, owner.st_uid, owner.st_gid)
