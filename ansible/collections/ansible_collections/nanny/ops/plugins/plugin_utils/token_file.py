# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the token file that the playbook nanny.ops.site writes; module_utils/control_plane.py reads it.

Each inventory of nanny.ops.site has a folder in the user's configuration directory. The folder contains the token
file, the CA certificate ``ca.pem``, and the inventory's path in the file ``inventory``.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections import namedtuple
from pathlib import Path

from ansible.errors import AnsibleError
from ansible_collections.nanny.ops.plugins.module_utils import text
from ansible_collections.nanny.ops.plugins.plugin_utils import facts

NAME = "token.json"
#: Version 0.9.0 wrote these beside the inventory. Such a file is in use until nanny.ops.site has replaced it.
FORMER_NAMES = ("nanny-ops-token.json", ".nanny-ops-token.json")
CA_NAME = "nanny-ops-ca.pem"
Site = namedtuple("Site", ["file", "inventory", "url", "ca"])


def for_task(variables, templar, url=None):
    """Return the result of :func:`find` for the variables of a task."""
    facts.check(variables)
    fleet = variables.get("nanny_control_plane") or {}
    return find(
        variables.get("ansible_inventory_sources") or [],
        named=templar.template(variables.get("site_token_file")),
        url=url or templar.template(fleet).get("url"),
        is_site=bool(variables.get("groups", {}).get("control_plane")),
    )


def find(sources, named=None, url=None, is_site=False):
    """Return the absolute path of the token file, or an empty string. Raises AnsibleError if the choice is ambiguous.

    A file that is named explicitly is returned even if it is missing, so that its reader reports that. ``sources`` are
    the inventory's files and directories. ``is_site`` says that they describe an installation, which must never get
    the token file of another one.
    """
    named = os.environ.get("NANNY_TOKEN_FILE") or named
    if named:
        return os.path.abspath(os.path.expanduser(named))
    if os.environ.get("NANNY_OPS_TOKEN") or os.environ.get("NANNY_TOKEN"):
        return ""
    url = (url or os.environ.get("NANNY_OPS_URL") or os.environ.get("NANNY_URL") or "").rstrip("/")
    sites, sources = _sites(), [_absolute(source) for source in sources]
    if own := [site for site in sites if any(site.inventory.is_relative_to(source) for source in sources)]:
        return _choose(own, url)
    folders = [_folder(source) for source in sources]
    if is_site:
        return next(iter(_former_files(folders)), "")
    folders.append(Path.cwd())
    for folder in folders:
        near = [site for site in sites if site.inventory.parent == folder]
        if found := _choose(near, url) or next(iter(_former_files([folder])), ""):
            return found
    # A CA certificate marks the directory of an installation, which may have no token on this controller.
    for ca in filter(None, (_read(folder / CA_NAME) for folder in folders)):
        sites = [site for site in sites if site.ca == ca]
    return _choose(sites, url)


def place(inventory_file):
    """Return the path at which the token file of an inventory file is written."""
    return str(_home() / hashlib.sha256(bytes(_absolute(inventory_file))).hexdigest()[:16] / NAME)


def former(inventory_file, sources):
    """Return the existing token files that version 0.9.0 wrote for an inventory file."""
    file = _absolute(inventory_file)
    around = [_folder(source) for source in map(_absolute, sources) if file.is_relative_to(source)]
    return _former_files(dict.fromkeys([*around, file.parent]))


def _choose(sites, url):
    """Return the newest token file, if all sites are one installation. The reader refuses a file for another URL."""
    sites = [site for site in sites if site.url == url] or sites
    if len({(site.url, site.ca) for site in sites}) > 1:
        choices = "; ".join("%s for %s (%s)" % (site.inventory, site.url, site.file) for site in sites)
        raise AnsibleError(
            "This controller has tokens for several installations: %s. Choose one: give its inventory with -i, or "
            "set NANNY_URL to its address, or NANNY_TOKEN_FILE to its token file." % choices
        )
    return str(max((site.file for site in sites), key=os.path.getmtime, default=""))


def _sites():
    """Return the stored sites. A damaged one still counts, so that no other installation is chosen in its place."""
    sites = []
    for file in sorted(_home().glob("*/" + NAME)):
        try:
            url = json.loads(_read(file))["url"].rstrip("/")
        except (ValueError, LookupError, TypeError, AttributeError):
            url = "an unknown address"
        inventory = _absolute(_read(file.with_name("inventory")) or file)
        sites.append(Site(file, inventory, url, _read(file.with_name("ca.pem"))))
    return sites


def _former_files(folders):
    return [str(folder / name) for folder in folders for name in FORMER_NAMES if os.path.exists(folder / name)]


def _home():
    base = os.environ.get("XDG_CONFIG_HOME", "")
    return Path(base if os.path.isabs(base) else os.path.expanduser("~/.config"), "nanny-ops", "sites")


def _absolute(path):
    """Resolve the links of a path's directory; an inventory that is itself a link keeps its own place."""
    path = Path(os.path.abspath(path))
    return path.resolve() if os.path.isdir(path) else path.parent.resolve() / path.name


def _folder(source):
    return source if os.path.isdir(source) else source.parent


def _read(file):
    try:
        return text.read(file).strip()
    except (OSError, ValueError):
        return ""
