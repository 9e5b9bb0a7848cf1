"""A Debian with the programs that build, sign, serve and install RPM packages, and with a key that rpm trusts."""

import hashlib
import shutil
from pathlib import Path

from nanny_ops.lab.images.image import INIT, debootstrapped, made_once
from tests.support.machines.manager_image import UNNEEDED_PATHS, fit_dnf
from tests.support.machines.rpm_repository import inside

_TOOLS = ("rpm", "createrepo-c", "gpg", "gpg-agent", "busybox-static", "iproute2", "procps")
#: Debian 13 has dnf 4 with rpm 4, and its successor has dnf5 with rpm 6.
PACKAGES = {"trixie": (*_TOOLS, "dnf", "dnf-plugins-core", "zypper"), "forky": (*_TOOLS, "dnf5")}
KEY = "/etc/lab.key"
_MACROS = """%_dbpath /var/lib/rpm
%_gpg_name lab@example.com
%_openpgp_sign_id lab@example.com
%__os_install_post %{nil}
"""
_MAKE_KEY = f"""
gpg --batch --passphrase '' --quick-generate-key lab@example.com rsa2048 sign never &&
    gpg --armor --export >{KEY} && rpm --import {KEY}
code=$?
gpgconf --kill all
exit $code
"""
#: What a guest of another distribution lacks, so that nothing may rely on it.
_OF_DEBIAN = ("etc/debian_version", "var/lib/dpkg", "usr/bin/apt*", "usr/bin/dpkg*", "usr/bin/perl*")


def package_image(cache: Path, suite: str) -> Path:
    """Return the directory of the image, building it on first use: about two minutes and 400 MB."""
    recipe = hashlib.sha256(f"{PACKAGES[suite]}{_MACROS}{_MAKE_KEY}{_OF_DEBIAN}{INIT}".encode()).hexdigest()[:12]
    return made_once(cache / f"packages-{suite}-{recipe}", lambda root: _build(root, suite))


def _build(root: Path, suite: str) -> None:
    debootstrapped(root, suite, "", PACKAGES[suite])
    fit_dnf(root)
    (root / "etc/rpm").mkdir(exist_ok=True)
    (root / "etc/rpm/macros.lab").write_text(_MACROS)
    inside(root, "sh", "-c", _MAKE_KEY)
    for path in [path for pattern in (*UNNEEDED_PATHS, *_OF_DEBIAN) for path in root.glob(pattern)]:
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    init = root / "usr/sbin/init"
    init.unlink(missing_ok=True)
    init.write_text(INIT)
    init.chmod(0o755)
