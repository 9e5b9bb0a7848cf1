"""Find the units, programs, ports and paths that a question is about. They say where to look, and prove nothing."""

import functools
import re
from collections.abc import Sequence
from dataclasses import dataclass
from posixpath import basename

from nanny_ops.diagnosis.sources import cron_table, local_servers, proxy_routes, unit_table
from nanny_ops.diagnosis.sources import socket_table as sockets
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.process_table import kernel_uptime, processes
from nanny_ops.diagnosis.sources.proxy_routes import Route
from nanny_ops.diagnosis.sources.unit_table import Unit, installed, is_failing, is_stopped, is_system, stem
from nanny_ops.diagnosis.survey import Output, Survey, optional, shared
from nanny_ops.diagnosis.topics import TOPICS, topics_in

MAX_UNITS = 6
MAX_SUSPECTS = 8
#: Seconds after which a failure that the question does not point to counts as left over.
LEFT_OVER = 7 * 86400
_WEB = (
    r"web|sites?\b|(?:home)?pages?\b|https?\b|www|url\b|browser|gateway time|bad gateway"
    r"|(?:40[34]|413|50[0234])\b|proxy"
    r"|(?:shop|wiki|blog|forum|portal)\b"
)
_FRONTS = "nginx|apache2|httpd|caddy|haproxy|traefik|lighttpd|varnish"
_WEB_SERVERS = rf"{_FRONTS}|php.*fpm\d*|gunicorn|uwsgi|tomcat\d*"
_DATABASES = r"postgresql(-\d+)?|mariadb|mysqld?|mongodb?|influxdb|clickhouse-server|couchdb"
#: Common words, and the units that they stand for.
_ROLES = {
    _WEB: _WEB_SERVERS,
    r"web ?(?:interface|ui)|gui\b|8006": "pveproxy|pvedaemon",
    r"databases?\b|db\b|sql\b": _DATABASES,
    r"mysql|maria": "mariadb|mysqld?",
    r"apache|httpd": "apache2|httpd",
    r"e?-?mails?\b|mail(?:box|server|ing)|smtp|imap|inbox": "postfix|exim4?|dovecot|opendkim|opendmarc|rspamd|amavis",
    r"broker|mqtt|amqp": "mosquitto|rabbitmq-server|emqx|kafka|nats.*",
    r"cache\b": "(redis|valkey)(-server)?|memcached|varnish",
    r"shares?\b|samba|smb|cifs|nfs": "smbd?|nmbd?|samba|winbind|nfs-(kernel-)?server",
    r"vpn|wireguard|tunnel": "wg-quick|openvpn.*|tailscaled|strongswan.*|cloudflared",
    r"print(?:er|ing)?s?\b": "cupsd?",
    r"sftp|scp\b": "sshd?",
    r"renew|let.?s ?encrypt|acme": "certbot.*|dehydrated|lego",
    r"rotat": "logrotate",
    r"ban(?:s|ned|ning)?\b": "fail2ban|crowdsec",
    r"monitoring|metrics|dashboard": "prometheus.*|grafana.*|zabbix.*|netdata|influxdb|telegraf|munin.*|icinga2",
    TOPICS["clock"]: "chronyd?|ntp(d|sec)?",
    r"ftp": "vsftpd|proftpd|pure-ftpd",
    r"dhcp": "isc-dhcp-server|kea.*|dnsmasq",
    r"ldap": "slapd|sssd",
    r"cron|nightly|scheduled|jobs\b": "crond?|cronie",
    TOPICS["dns"]: "named|bind9|unbound|dnsmasq|pdns.*|pihole-ftl|adguardhome|systemd-resolved",
    TOPICS["network"]: "networking|networkmanager|systemd-networkd",
}
#: Topics that no service explains by being down.
_NOT_AN_OUTAGE = {"speed", "cpu", "memory", "space", "clock", "backups", "certificates", "dns"}
#: Words that occur in the names and descriptions of many services, or in any question.
_COMMON = frozenset(
    re.findall(
        r"\w+",
        """about after again all and any anything app application are back before boot but can cannot check client
        connect connection container daemon data day does down error every everything fail failed fails fast file for
        from full get guest halt has have high host how into its job last load local log login longer machine main
        manager morning name network new night node not nothing now off old one only open other our out performance port
        problem process program reboot remote restart run running runs server service set shutdown since slow some
        start started starts state still stop stopped support system task test than that the their them then
        there this time today too update upgrade use user very was web what when where which while who
        why will with without work working works wrong yesterday you""",
    )
)


@dataclass(frozen=True, kw_only=True)
class Focus:
    """What a question is about."""

    #: Installed units, the best match first; then those that they need and that are down.
    units: tuple[str, ...]
    #: Those of the units that it names themselves, and not by a common word or a word of their description.
    named: frozenset[str]
    #: Units that a common word stands for, but that are neither running nor enabled.
    unused: tuple[str, ...]
    #: Lower-case names of the units and their programs, and of named processes and folders.
    programs: frozenset[str]
    ports: frozenset[int]
    paths: tuple[str, ...]
    #: Whether it is about a web site, and the routes of the sites that it names.
    web: bool
    routes: tuple[Route, ...]
    #: Whether it leaves room for an outage, and is not about speed, space or the like.
    outage: bool
    #: Whether it points to no service in use and to no other part of the machine, so that any service may be meant.
    open: bool
    #: Whether its site passes requests to an address on which nothing listens and which no unit is known to serve.
    dead_end: bool

    def covers(self, name: str) -> bool:
        """Return whether it is about a unit, program or package."""
        return name in self.units or bool(_spellings(name) & self.programs)


@functools.lru_cache(maxsize=2048)
def _spellings(name: str) -> frozenset[str]:
    """Return the words for a unit or program, such as "postgres" for postgresql@15-main.service."""
    own = re.sub(r"\.service$|@.*", "", basename(name).lower())
    short = {re.sub(suffix, "", own) for suffix in ("ql$", "-server$", "d$", r"-?[\d.]+", r"\.\w+$")}
    return frozenset(word for word in {own, own.replace("-", ""), *short} if len(word) > 2 or word == own)


@shared
def question_words(survey: Survey) -> frozenset[str]:
    """Return the words of the question that may name something, each also without the s of a plural."""
    words = re.findall(r"\w(?:[\w.@-]*\w)?", survey.question)[:200]
    parts = [part for word in words for part in re.split(r"[.@]", word)]
    found = {word for word in (*words, *parts) if word not in _COMMON}
    return frozenset((found | {word.removesuffix("s") for word in found if len(word) > 4}) - _COMMON)


def request(survey: Survey) -> tuple[Output, Output]:
    """Request the packages of the units, and the folders of applications."""
    local_servers.request(survey)
    cron_table.request(survey)
    return survey.run("dpkg -S '*.service'"), survey.run("ls /opt /srv /var/www /var/www/html /var/log")


@shared
def focus(survey: Survey) -> Focus:
    """Return what the question is about."""
    words, table = question_words(survey), installed(survey)
    paths = tuple(dict.fromkeys(re.findall(r"(?<![\w/:])/[\w.@+/-]*\w", survey.question)))[:3]
    named, routes = _named(survey, paths), _named_routes(survey)
    folders = re.split(r"(?m)^/var/log:$", request(survey)[1].text.lower())
    sites = proxy_routes.configured(survey).sites
    site_names = {word for site in sites for word in site_words(site.names, site.file, site.root)}
    web = _says(survey, _WEB) or bool(words & site_names) or any(_is_a(_WEB_SERVERS, name) for name in named)
    web |= bool(words & set(extract(r"(?s)^/var/www:\n(.*)", folders[0]).split()))
    used, unused = _by_role(survey, named, web=web)
    servers, dead_end = _servers(survey, routes) if web else ([], False)
    units = _with_needs(table, [*named, *servers, *used, *_described(survey)])
    running = [process.program.rpartition(" ")[2] for process in (optional(processes, survey) or {}).values()]
    others = [name for name in (*running, *"".join(folders).split()) if _spellings(name) & words]
    programs = [*units, *others, *(_program(table[name]) for name in units)]
    jobs = cron_table.entries(survey, words) or cron_table.scripts(survey, words)
    described = [name for name in _described(survey) if _is_in_use(table[name])]
    outage = not topics_in(survey.question) & _NOT_AN_OUTAGE
    return Focus(
        units=units,
        named=frozenset(named),
        unused=tuple(unused),
        programs=frozenset(word for name in programs for word in _spellings(name)),
        ports=frozenset(sockets.named_ports(survey)),
        paths=paths,
        web=web,
        routes=routes,
        outage=outage,
        open=outage and not (named or used or described or jobs),
        dead_end=dead_end,
    )


def is_named(survey: Survey, name: str) -> bool:
    """Return whether the question is about a unit or program."""
    return focus(survey).covers(name) or bool(_spellings(name) & question_words(survey))


def concerns(survey: Survey, unit: Unit) -> bool:
    """Return whether a unit that is down can explain the question, as opposed to being left over."""
    asked = focus(survey)
    if unit["Id"] in asked.units:
        return True
    wanted = unit.get("Type") != "oneshot" and unit.get("UnitFileState") not in {"disabled", "transient", "masked"}
    wanted &= unit.get("LoadState") != "not-found"
    wanted &= unit_table.is_described(unit)
    age = state_age(survey, unit)
    recent = age < LEFT_OVER if age is not None else not int(unit.get("StateChangeTimestampMonotonic") or 0)
    return wanted and recent and (asked.open or (asked.dead_end and is_failing(unit)))


def state_age(survey: Survey, unit: Unit) -> float | None:
    """Return the seconds since a unit's state changed; None if it has not since the boot, or that is unknown."""
    changed = int(unit.get("StateChangeTimestampMonotonic") or 0) / 1e6
    uptime = optional(kernel_uptime, survey)
    return max(0, uptime - changed) if changed and uptime else None


@shared
def suspects(survey: Survey) -> list[Unit]:
    """Return the services that are in focus, fail, restart or are down; request their journals. Raises Unchecked."""

    def order(unit: Unit) -> tuple[bool, int, bool]:
        return is_failing(unit), int(unit.get("NRestarts") or 0), is_stopped(unit) or unit_table.is_starting(unit)

    loaded = {unit["Id"]: unit for unit in unit_table.units(survey)}
    named = [loaded.pop(name) for name in focus(survey).units if name in loaded]
    others = sorted((unit for unit in loaded.values() if any(order(unit))), key=order, reverse=True)[:MAX_SUSPECTS]
    for unit in named + others:
        unit_table.unit_journal(survey, unit["Id"])
    return named + others


def _says(survey: Survey, expression: str) -> bool:
    return bool(re.search(rf"(?<![\w-])(?:{expression})", survey.question))


def _is_a(kind: str, unit: str) -> bool:
    return bool(re.fullmatch(kind, re.sub(r"\.service$|@.*", "", unit.lower())))


def _is_in_use(unit: Unit) -> bool:
    return unit["ActiveState"] != "inactive" or is_stopped(unit)


def _by_role(survey: Survey, named: list[str], *, web: bool) -> tuple[list[str], list[str]]:
    """Return the units that common words stand for: those in use, and the others."""
    table = installed(survey)
    kinds = [units for said, units in _ROLES.items() if _says(survey, said) or (web and said == _WEB)]
    usual = [name for name in table if name not in named and any(_is_a(kind, name) for kind in kinds)]
    # A site's database is of interest only if it is down.
    behind = [name for name in table if web and _is_a(_DATABASES, name) and name not in usual]
    used = [name for name in usual if _is_in_use(table[name])] + [name for name in behind if is_failing(table[name])]
    unused = [name for name in usual + behind if not _is_in_use(table[name])]
    served = any(_is_a(_FRONTS, name) and _is_in_use(unit) for name, unit in table.items())
    return used, [name for name in unused if not (served and _is_a(_FRONTS, name))]


def _program(unit: Unit) -> str:
    """Return the program of a unit, unless that only runs another."""
    name = basename(extract(r"path=(\S+)", unit.get("ExecStart", "")))
    return (
        "" if re.fullmatch(r"(?:ba|da)?sh|env|true|sleep|cat|kill|systemctl|docker|podman|python[\d.]*", name) else name
    )


def _named(survey: Survey, paths: tuple[str, ...]) -> list[str]:
    """Return the units that the question names, or whose program, package, user, port or path it names."""
    table, words, ports = installed(survey), question_words(survey), sockets.named_ports(survey)
    joined = "".join(re.findall(r"\w+", survey.question))
    exact = [n for n in table if _spellings(n) & words or any(len(s) > 9 and s in joined for s in _spellings(n))]
    # A unit may be called by a common word, such as app.service.
    said = set(re.findall(r"[\w-]+", survey.question))
    exact += [name for name in table if stem(name) in said and not is_system(name) and _is_in_use(table[name])]
    exact += [name for name in table if name.lower() in words]
    packages = request(survey)[0].findall(r"^([\w.+-]+)(?::\w+)?: /\S+/system/(\S+\.service)$")
    found = [name for package, name in packages if package in words]
    for name, unit in table.items():
        texts = f"{unit.get('ExecStart', '')} {unit.get('WorkingDirectory', '')}".lower()
        user = unit.get("User", "").replace("root", "")
        own = {user, _program(unit).lower(), re.split(r"[-_]", stem(name))[0], extract(r"@(.+)\.service", name)}
        if own & words or any(
            path in texts or stem(name) in path.split("/")[2:] for path in paths if path.count("/") > 1
        ):
            found.append(name)
    by_pid = optional(processes, survey) or {}
    found += [process.unit for process in by_pid.values() if process.name.lower() in words]
    if bound := [socket for socket in optional(sockets.listening, survey) or [] if socket.port in ports]:
        pids = [sockets.owners(survey).get(socket.inode, 0) for socket in bound]
        exact += [by_pid[pid].unit for pid in pids if pid in by_pid]
    for port in sorted(ports - {socket.port for socket in bound}):
        found += [server["Id"]] if (server := local_servers.idle_server(survey, ("localhost", port))) else []
    return [name for name in dict.fromkeys(exact + [name for name in found if not is_system(name)]) if name in table]


def _described(survey: Survey) -> list[str]:
    """Return the units that have a word of the question in their name or description, if few others have it."""
    texts = {
        name: set(re.findall(r"[^\W_]{4,}", f"{name} {unit.get('Description', '')}".lower()))
        for name, unit in installed(survey).items()
        if not is_system(name) and unit.get("UnitFileState") != "disabled"
    }
    matches = [[name for name in texts if word in texts[name]] for word in sorted(question_words(survey))]
    return [name for names in matches if len(names) <= 3 for name in names]


def _with_needs(table: dict[str, Unit], names: list[str]) -> tuple[str, ...]:
    """Return the first of some units, and what they depend on if that is down."""
    chosen = sorted(dict.fromkeys(names), key=lambda name: not is_failing(table[name]))[:MAX_UNITS]
    chosen.sort(key=names.index)
    keys = ("Requires", "BindsTo", "Wants", "ConsistsOf", "After")
    needed = {stem(other) for name in chosen for key in keys for other in table[name].get(key, "").split()}
    down = [name for name, unit in table.items() if stem(name) in needed and (is_failing(unit) or is_stopped(unit))]
    return tuple(dict.fromkeys(chosen + [name for name in down if not is_system(name)][:MAX_UNITS]))


def site_words(names: Sequence[str], *paths: str) -> set[str]:
    """Return the words by which a question can name a site."""
    own = {*names, *(name.removeprefix("www.").partition(".")[0] for name in names)}
    words = {word for word in (*own, *map(stem, paths)) if len(word) > 2}
    return words - {"default", "html", "localhost", "public"}


def _named_routes(survey: Survey) -> tuple[Route, ...]:
    routes = proxy_routes.configured(survey).routes
    return tuple(route for route in routes if site_words(route.names, route.file) & question_words(survey))


def _servers(survey: Survey, named: tuple[Route, ...]) -> tuple[list[str], bool]:
    """Return the units that should answer the site's requests and do not run, and whether another may be missing."""
    routes = [route for route in proxy_routes.configured(survey).routes if route.proxy in proxy_routes.running(survey)]
    dead = [route for route in routes if optional(lambda _: is_dead(survey, route), survey)]  # noqa: B023
    asked = [route for route in dead if route in named or len(dead) == len(routes)]
    servers = [local_servers.idle_server(survey, route.servers[0], route.names) for route in asked]
    moved = [local_servers.instead(survey, route.servers[0]) for route in asked]
    unknown = any(not server and not other for server, other in zip(servers, moved, strict=True))
    return [server["Id"] for server in servers if server], unknown


def is_dead(survey: Survey, route: Route) -> bool:
    """Return whether all servers of a route are on this machine, and none of them listens. Raises Unchecked."""
    local = all(local_servers.is_local(survey, address) for address in route.servers)
    return local and not any(local_servers.listens(survey, address) for address in route.servers)
