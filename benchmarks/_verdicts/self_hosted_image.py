"""Debian 12 with the real applications of the sets ``self-hosted`` and ``self-hosted-unseen``, each in ``/opt``.

Debian's packages and their updates are as ``server_image.py`` describes. All else has a pinned version, and is
downloaded by this host's pip, npm and micromamba from the indexes that they use anyway. Nothing downloaded runs on the
host: the wheels are installed in the image without a network, and npm runs no scripts.
"""

import hashlib
import platform
import shutil
import sys
import tempfile
from pathlib import Path

from benchmarks._verdicts.server_image import DEADLINE, package_image
from nanny_ops.errors import MachineError
from nanny_ops.lab.images.image import SUITE, copy_image, made_once, must

#: The libraries are named so that the image has their files, from which a scenario makes an update.
DEBIAN = """apache2 ca-certificates caddy curl git libexpat1 libpython3.11-minimal libsqlite3-0 libssl3 nginx nodejs
    php-cgi php-cli procps python3-bcrypt redis-server shaarli zlib1g"""
#: Each application with all that it needs.
PYPI = {
    "copyparty": "copyparty==1.16.21 jinja2==3.1.6 markupsafe==3.0.2",
    "datasette": """datasette==0.64.8 aiofiles==24.1.0 anyio==4.8.0 asgi-csrf==0.11 asgiref==3.8.1 certifi==2025.1.31
        click==8.1.8 click-default-group==1.2.4 flexcache==0.3 flexparser==0.4 h11==0.14.0 httpcore==1.0.7
        httpx==0.27.2 hupper==1.12.1 idna==3.10 itsdangerous==2.2.0 janus==2.0.0 jinja2==3.1.6 markupsafe==3.0.2
        mergedeep==1.3.4 pint==0.24.4 platformdirs==4.3.6 pluggy==1.5.0 python-multipart==0.0.20 pyyaml==6.0.2
        setuptools==75.8.0 sniffio==1.3.1 typing-extensions==4.12.2 uvicorn==0.34.0""",
    "pypiserver": "pypiserver==2.3.2 importlib-resources==6.5.2 packaging==24.2 pip==25.0.1",
    "radicale": """radicale==3.1.8 defusedxml==0.7.1 passlib==1.7.4 python-dateutil==2.9.0.post0 pytz==2024.2
        setuptools==75.8.0 six==1.17.0 vobject==0.9.9""",
}
#: The version of each application. What it needs is pinned by the day: npm takes nothing that was published later.
NPM, NPM_DAY = {"node-red": "3.1.15", "verdaccio": "5.29.2"}, "2025-01-15"
#: These go to /srv/conda. The build of libsqlite exists only for x86-64.
CONDA = """gitea=1.25.5 libsqlite=3.49.1=hee588c1_1 nodejs=22.13.0 icu=75.1 libgcc=16.2.0 libstdcxx=16.2.0 libuv=1.52.1
    openssl=3.6.5"""
#: Run in the new root. A program of one file is put into /opt as an admin unpacks a release there.
INSTALL = """set -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8
pip=$(echo /usr/share/python-wheels/pip-*.whl)/pip
for wheels in /srv/wheels/*; do
    home=/opt/${wheels##*/}
    python3 -m venv --without-pip "$home"
    "$home/bin/python" "$pip" install --quiet --no-index --no-deps "$wheels"/*.whl
done
rm -r /srv/wheels
mkdir /opt/caddy /opt/gitea
cp /usr/bin/caddy /opt/caddy/
mv /srv/conda/bin/gitea /opt/gitea/
cp -a /usr/share/shaarli /opt/shaarli
sed -i s,/usr/share/shaarli,/opt/shaarli, /opt/shaarli/*.php
chmod -R a+rX /opt /srv/conda
"""


def self_hosted_image(cache: Path) -> Path:
    """Return the directory of the image that all these guests share, building it on first use. Raises MachineError."""
    base = package_image(cache, "self-hosted-base", SUITE, ("--no-install-recommends", *DEBIAN.split()))
    recipe = hashlib.sha256(repr((base.name, PYPI, NPM, NPM_DAY, CONDA, INSTALL)).encode()).hexdigest()[:12]
    return made_once(cache / f"self-hosted-{SUITE}-{recipe}", lambda root: _build(base, root))


def _build(base: Path, root: Path) -> None:
    if missing := [program for program in ("npm", "micromamba") if not shutil.which(program)]:
        raise MachineError(f"The image of the self-hosted guests cannot be built. Install {' and '.join(missing)}.")
    copy_image(base, root)
    for name, pins in PYPI.items():
        _download_wheels(root / "srv/wheels" / name, pins.split())
    for name, version in NPM.items():
        options = ["--prefix", str(root / "opt" / name), "--before", NPM_DAY, "--ignore-scripts", "--omit=optional"]
        must(["npm", "install", "--no-audit", "--no-fund", *options, f"{name}@{version}"], DEADLINE)
    with tempfile.TemporaryDirectory(dir=root.parent) as downloads:
        places = ["--root-prefix", downloads, "--prefix", f"{root}/srv/conda", "--relocate-prefix", "/srv/conda"]
        options = ["--yes", "--quiet", "--no-deps", "--override-channels", "--channel", "conda-forge"]
        must(["micromamba", "create", *places, *options, *CONDA.split()], DEADLINE)
    apart = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "chroot", str(root)]
    must([*apart, "sh", "-c", INSTALL], DEADLINE)


def _download_wheels(folder: Path, pins: list[str]) -> None:
    """Download wheels for the Python of Debian 12, whichever Python this host has."""
    target = ["--python-version", "3.11", "--platform", f"manylinux2014_{platform.machine()}", "--only-binary", ":all:"]
    must([sys.executable, "-m", "pip", "download", "--no-deps", "--dest", str(folder), *target, *pins], DEADLINE)
