"""What a watch rests on: the services that were asked, and those that were only seen running."""

import re
from collections import defaultdict
from collections.abc import Collection
from typing import NamedTuple

from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.sample import OK, WARNING, Sample
from nanny_ops.machine.procedure.health.unit import SUPERVISED, manager_of
from nanny_ops.machine.procedure.health.web import pages, web_ports
from nanny_ops.machine.procedure.health.web.pages import Page

#: Parts of every system, which nobody expects in a list of services.
_UNLISTED = re.compile(r"systemd-|dbus")
#: Daemons that accompany an application, and are not what a guest is for.
_SYSTEM = re.compile(
    r"(container:)?(systemd-.*|dbus.*|sshd?|dropbear|crond?|atd|r?syslog.*|postfix.*|exim4?|chronyd?|ntp.*|rpc.*|nfs-.*"
    r"|avahi.*|cups.*|dhc(lient|pcd).*|networking|NetworkManager|qemu-guest.*|docker|containerd|snapd|supervisord?"
    r"|fail2ban|crowdsec.*|tailscaled|zerotier.*|netbird|cloudflared|wg-quick.*|nanny-.*|watchtower|portainer.agent"
    r"|.*[-_]exporter|zabbix-agent2?|check[-_]?mk.*|cmk-agent.*|nagios-nrpe.*|snmpd|munin-node|telegraf|promtail|alloy"
    r"|netdata|beszel-agent|wazuh-agent|pulse-.*agent|salt-minion|puppet|pve.*|spiceproxy|corosync|ceph.*|lxc.*)"
    r"(\.service)?"
)
#: Proxies that answer by themselves for a name that they do not know.
_ROUTERS = ("caddy", "traefik", "haproxy", "envoy")
#: A broker is asked no further than its login, and nothing is published.
_WORDS = {"MQTT": "MQTT handshake", "AMQP": "AMQP handshake", "PostgreSQL's TLS": "PostgreSQL"}


class Coverage(NamedTuple):
    """The fields of ``Watch`` with the same names."""

    asked: list[str]
    only_running: list[str]
    unasked_applications: list[str]


def of(before: Sample) -> Coverage:
    """Return what the look before a patch has asked; each later look asks the same, or finds it lost."""
    ways = _ways(before)
    checks = [f"the check {name}" for name, (code, _) in before.plugins.items() if code in (OK, WARNING)]
    asked = [f"{name} ({', '.join(sorted(how))})" for name, how in ways.items()]
    running = [item.name for item in before.served.items if item.kind == "service" and item.state == "running"]
    unasked = sorted(name for name in running if name not in ways and not _UNLISTED.match(name))
    # The owner has said with a check what matters in this guest.
    applications = [] if checks else _applications(unasked, ways, before)
    return Coverage(sorted(asked + checks), unasked, applications)


def new_processes(before: Sample, after: Sample) -> list[str]:
    """Return the services that ran in both looks with different main processes; none after a reboot."""
    if before.boot != after.boot:
        return []
    running = [unit for unit in after.units.values() if unit.is_service and unit.is_up and not unit.is_at_work]
    earlier = {name: unit.pid for name, unit in before.units.items() if unit.is_up and unit.pid}
    changed = (unit.name for unit in running if unit.pid and unit.pid != earlier.get(unit.name, unit.pid))
    return sorted(name for name in changed if not _UNLISTED.match(name) and "getty" not in name)


def _ways(look: Sample) -> dict[str, set[str]]:
    """Return how each service was asked."""
    ways: dict[str, set[str]] = defaultdict(set)
    fetched = [page for page in pages.choose(look) if page.url in look.pages]
    for page in fetched:
        if _shows_its_service(page, look):
            ways[page.port.unit or page.port.program].add("HTTP")
    without_site = {page.port.unit for page in fetched} - set(ways)
    for name, answer in look.all_answers.items():
        if answer.serves and not (answer.protocol == "TLS" and answer.unit in without_site):
            ways[answer.unit or name].add(_WORDS.get(answer.protocol, answer.protocol))
    for name, container in look.containers.items():
        if container.health == "healthy":
            ways[name].add("its healthcheck")
    return dict(ways)


def _shows_its_service(page: Page, look: Sample) -> bool:
    """Return whether a page shows more than that a proxy runs, as its redirect to HTTPS or its default page does."""
    state = look.pages[page.url]
    if not pages.serves(state):
        return False
    listener = web_ports.listener_of(page.port, look)
    program = web_ports.program_of(page.port, look)
    if program not in web_ports.FRONTS:
        return True
    if state.startswith(("301", "308")) and page.url.startswith("http:"):
        return False
    if page.site:
        return not (program in _ROUTERS and state.endswith(",empty"))
    has_sites = any(other.site for other in pages.choose(look) if other.port.unit == page.port.unit)
    if listener is not None and has_sites:
        return False
    return program not in _ROUTERS or (state.startswith(("2", "401")) and not state.endswith(",empty"))


def _applications(unasked: list[str], asked: Collection[str], look: Sample) -> list[str]:
    """Return those of the unasked services that the guest seems to be for."""
    asked = [name for name in asked if not _SYSTEM.fullmatch(name)]
    candidates = [name for name in unasked if not _SYSTEM.fullmatch(name)]
    ports = web_ports.tcp_ports(look) + [item for item in look.served.items if item.name.startswith("udp/")]
    public = {port.unit for port in ports if not port.on_loopback}
    local = {item.unit for item in look.served.items if item.kind == "socket" or item.on_loopback}
    fronts = {port.unit for port in ports if web_ports.program_of(port, look) in web_ports.FRONTS}
    has_asked_own = any(_is_own(name, look) for name in asked)
    found = []
    for name in candidates:
        if name in fronts or (name in public and _is_own(name, look)):
            is_application = True
        elif _is_own(name, look):  # unless it is a worker of an application that was asked, or is behind a proxy
            is_application = not has_asked_own and not (name in local and not fronts.isdisjoint(asked))
        else:
            is_application = not asked and any(port.unit == name for port in ports)
        if is_application:
            found.append(name)
    return found


def _is_own(name: str, look: Sample) -> bool:
    """Return whether a service was added by the guest's owner, and is no part of the distribution."""
    return name.startswith((CONTAINER, SUPERVISED)) or bool(manager_of(name)) or look.has("own", name)
