"""The guard against a guest's name where packages are named: ``--exclude db1`` would leave db1 in the patch."""

from collections.abc import Sequence

from nanny_ops.cli.operator.support.name_lookup import ALL
from nanny_ops.cli.terminal.table import is_window, warn
from nanny_ops.client import Client
from nanny_ops.errors import NannyError, SettingsError

#: Packages after which guests are often named. They count as known before any check has listed them.
COMMON = frozenset(
    {"apache2", "bind9", "caddy", "containerd", "docker", "dovecot", "elasticsearch", "gitea", "grafana", "haproxy"}
    | {"httpd", "influxdb", "jellyfin", "jenkins", "mariadb", "memcached", "mongodb", "mosquitto", "mysql", "nginx"}
    | {"openvpn", "podman", "postfix", "postgresql", "prometheus", "redis", "samba", "squid", "syncthing", "tailscale"}
    | {"unbound", "unifi", "wireguard", "wordpress"}
)


def check(
    client: Client,
    packages: Sequence[str],
    *,
    is_selection: bool = False,
    is_quiet: bool = False,
    is_hold: bool = False,
) -> None:
    """Warn of a guest's name among packages to leave out; raise SettingsError for a guest's number.

    At a terminal a name that no known package has is refused too, before the guest is patched. A script goes on, since
    the package may just not be listed yet, and so does a hold, which patches nothing.
    ``is_selection`` says that the command has ``--exclude-guest``; ``is_quiet`` leaves out the warning.
    """
    if not packages:
        return
    try:
        guests = client.inventory("guests", ALL)
    except NannyError:  # the command itself may still be allowed, and reports its own errors
        return
    names = {str(guest[key]).lower(): str(guest["name"]) for guest in guests for key in ("vmid", "name")}
    refuses_unknown = is_window() and not is_hold
    for word in packages:
        if word.lower() not in names:
            continue
        advice = f"To exclude the guest from patching, run 'nanny-ops guest exclude {names[word.lower()] or word}'"
        if is_selection:
            advice += f"; to skip it only here, give --exclude-guest {word}"
        if word.isdecimal() or (refuses_unknown and not _may_be_package(client, word)):
            pattern = "" if word.isdecimal() else f" If you mean a package, write '{word}*'."
            raise SettingsError(f"'{word}' is a guest, not a package; nothing was changed. {advice}.{pattern}")
        if not is_quiet:
            warn(f"This names the package {word}, not the guest {word}. {advice}.")


def _may_be_package(client: Client, name: str) -> bool:
    try:
        return name in COMMON or bool(client.listed_packages(name, 1) or client.installed_packages(name, 1).total)
    except NannyError:  # unknown is no reason to refuse
        return True
