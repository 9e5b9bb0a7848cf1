"""The settings of a container under the names that Compose files give them, to compare it with its files or successor.

Only listed settings are compared, since each version of Docker fills in others in its own way. A value is any JSON;
what is empty, false or 0 is left out. The public functions raise MachineError for one of an unknown form.
"""

import hashlib
import json
import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications.definition import Config
from nanny_ops.machine.procedure.applications.docker import COMPOSE_LABEL
from nanny_ops.machine.procedure.applications.inspection import Inspected
from nanny_ops.machine.procedure.job_facts import Fingerprint
from nanny_ops.protocol import image_name

Values = dict[str, Any]
VARIABLE, MOUNT, NETWORK = "the variable ", "the mount ", "the network "
#: The variables that Docker's client adds from the ``proxies`` of its caller, by their keys there.
PROXIES = {f"{kind}Proxy": (f"{kind.upper()}_PROXY", f"{kind}_proxy") for kind in ("http", "https", "no", "ftp", "all")}
_ANONYMOUS, _SHORT_ID = re.compile(r"[0-9a-f]{64}"), re.compile(r"[0-9a-f]{12}")
_UNITS = {"h": 3600e9, "m": 60e9, "s": 1e9, "ms": 1e6, "us": 1e3, "µs": 1e3, "ns": 1}
_CHECK = {
    "test": "Test",
    "interval": "Interval",
    "timeout": "Timeout",
    "start_period": "StartPeriod",
    "retries": "Retries",
}
_OF_IMAGE = {"command": "Cmd", "entrypoint": "Entrypoint", "user": "User", "working_dir": "WorkingDir"}
_OF_IMAGE |= {"stop_signal": "StopSignal"}
_OF_CONFIG = {"tty": "Tty", "stdin_open": "OpenStdin", "hostname": "Hostname", "domainname": "Domainname"}
#: Labels that are not compared. Watchtower and Portainer copy those of an old image to the next container.
_NO_SETTINGS = (COMPOSE_LABEL, "org.opencontainers.", "org.label-schema.")


@contextmanager
def _known_forms() -> Iterator[None]:
    try:
        yield
    except (AttributeError, LookupError, TypeError, ValueError) as error:
        raise MachineError("Docker or Compose has described a setting in an unknown form.") from error


def _same(value: Any) -> Any:
    return value


def _words(value: Iterable[Any]) -> list[str]:
    return sorted(set(map(str, value)))


def _capabilities(value: Iterable[str]) -> list[str]:
    return _words(name.upper().removeprefix("CAP_") for name in value)


def _hosts(value: Iterable[str]) -> list[str]:
    if isinstance(value, Mapping):  # as old versions of Compose print them
        value = [f"{name}:{address}" for name, address in value.items()]
    return _words(re.sub(r"[\[\]]", "", text).replace("=", ":") for text in value)


def _security(value: Iterable[str]) -> list[str]:
    """Docker adds an option to privileged containers; Compose resolves one, and puts a profile in place of its path."""
    options = (
        re.sub(r"(?s)^seccomp=(?!unconfined).*", "seccomp", re.sub("[:=]", "=", text, count=1)) for text in value
    )
    return _words(text for text in options if text not in ("label=disable", "systempaths=unconfined"))


def _mode(value: str) -> str:
    return "shared" if value.startswith(("container:", "service:")) else value if value in ("host", "none") else ""


def _devices(value: Iterable[str | Mapping[str, str]]) -> list[str]:
    """Return the devices of the guest; those of CDI have no path, and are requests."""
    paths = (item if isinstance(item, str) else item.get("source") or item.get("PathOnHost", "") for item in value)
    return _words(path.partition(":")[0] for path in paths if path.startswith("/"))


#: By its key in a Compose file: the field of ``HostConfig``, and what brings both to one form.
_OF_HOST: dict[str, tuple[str, Callable[[Any], Any]]] = {
    "privileged": ("Privileged", _same),
    "read_only": ("ReadonlyRootfs", _same),
    "init": ("Init", _same),
    "cap_add": ("CapAdd", _capabilities),
    "cap_drop": ("CapDrop", _capabilities),
    "security_opt": ("SecurityOpt", _security),
    "devices": ("Devices", _devices),
    "device_cgroup_rules": ("DeviceCgroupRules", _words),
    "dns": ("Dns", _words),
    "dns_search": ("DnsSearch", _words),
    "dns_opt": ("DnsOptions", _words),
    "extra_hosts": ("ExtraHosts", _hosts),
    "group_add": ("GroupAdd", _words),
    "sysctls": ("Sysctls", _same),
    "oom_score_adj": ("OomScoreAdj", _same),
    "userns_mode": ("UsernsMode", _same),
    "network_mode": ("NetworkMode", _mode),
    "pid": ("PidMode", _mode),
    "ipc": ("IpcMode", _mode),
    "uts": ("UTSMode", _mode),
}
#: What ``docker update`` can change, by its option: the field of ``HostConfig``.
LIMITS = {"memory": "Memory", "memory-swap": "MemorySwap", "memory-reservation": "MemoryReservation"}
LIMITS |= {"cpus": "NanoCpus", "cpu-shares": "CpuShares", "cpu-quota": "CpuQuota", "cpu-period": "CpuPeriod"}
LIMITS |= {"cpuset-cpus": "CpusetCpus", "pids-limit": "PidsLimit"}


@_known_forms()
def of_container(item: Inspected) -> Values:
    """Return the settings of a container."""
    config, host = item.config or {}, item.host
    found = _of_config(config)
    found |= {key: convert(host[name]) for key, (name, convert) in _OF_HOST.items() if host.get(name)}
    found |= {f"the limit {option}": host.get(name) for option, name in LIMITS.items()}
    found |= {"restart": restart_policy(item), "stop_grace_period": config.get("StopTimeout")}
    found |= {key: config.get(name) for key, name in _OF_CONFIG.items()} | {"image": _image(config.get("Image") or "")}
    found["gpus"] = any(
        "gpu" in json.dumps(request.get("Capabilities")) for request in host.get("DeviceRequests") or ()
    )
    found["tmpfs"] = _words(f"{path}:{options}" for path, options in (host.get("Tmpfs") or {}).items())
    bindings = ((inner, one) for inner, outer in (host.get("PortBindings") or {}).items() for one in outer or ())
    found["ports"] = _words(_port(one.get("HostIp"), one.get("HostPort"), inner) for inner, one in bindings)
    for mount in item.mounts or ():
        source = mount.get("Name") if mount.get("Type") == "volume" else mount.get("Source")
        if mount.get("Type") in ("bind", "volume"):
            found[MOUNT + posixpath.normpath(mount["Destination"])] = [posixpath.normpath(source or ""), mount["RW"]]
    labels = config.get("Labels") or {}
    service, number = labels.get(COMPOSE_LABEL + "service", ""), labels.get(COMPOSE_LABEL + "container-number", "")
    stem = (labels.get(COMPOSE_LABEL + "project", ""), service, number)
    automatic = {item.name.lstrip("/"), service, "-".join(stem), "_".join(stem), config.get("Hostname")}
    for name, endpoint in (item.networks or {}).items():
        fixed = endpoint.get("IPAMConfig") or {}
        aliases = {alias for alias in endpoint.get("Aliases") or () if not _SHORT_ID.fullmatch(alias)} - automatic
        found[NETWORK + name] = [fixed.get("IPv4Address") or "", fixed.get("IPv6Address") or "", _words(aliases)]
    return _cleaned(found)


def restart_policy(item: Inspected) -> str:
    """Return the policy as ``--restart`` takes it."""
    policy = item.host.get("RestartPolicy") or {}
    return (policy.get("Name") or "no") + (f":{count}" if (count := policy.get("MaximumRetryCount")) else "")


def _of_config(config: Mapping[str, Any]) -> Values:
    """Return the settings that a container can inherit, from its own ``Config`` or that of an image."""
    found = {key: config.get(name) for key, name in _OF_IMAGE.items()}
    found |= {f"healthcheck.{key}": (config.get("Healthcheck") or {}).get(name) for key, name in _CHECK.items()}
    pairs = (text.partition("=") for text in config.get("Env") or ())
    found |= {VARIABLE + name: f"={value}" for name, has_value, value in pairs if has_value}
    return found | _labels(config.get("Labels") or {})


def _labels(labels: Mapping[str, str]) -> Values:
    return {f"the label {name}": f"={value}" for name, value in labels.items() if not name.startswith(_NO_SETTINGS)}


def _image(name: str) -> str:
    return str(image_name.parse(name) or name)


def _port(address: str | None, outer: object, inner: str) -> str:
    return f"{'' if address in (None, '0.0.0.0') else address}:{outer or ''}:{inner}"  # noqa: S104  only a text


def _cleaned(values: Values) -> Values:
    if values.get("network_mode") in ("host", "shared") or values.get("uts"):  # the name is another's
        values = values | {"hostname": "", "domainname": ""}
    if _SHORT_ID.fullmatch(values.get("hostname") or ""):
        values = values | {"hostname": ""}
    values = values | {"working_dir": posixpath.normpath(values.get("working_dir") or "/").rstrip("/")}
    return {key: value for key, value in values.items() if value and value != [""]}


@_known_forms()
def of_service(item: Inspected, config: Config, name: str) -> Values:
    """Return the settings that the files would give to that container, with its image and its anonymous volumes."""
    service, present = config.services[name], of_container(item)
    found = _of_config(item.defaults)
    if service.get("entrypoint"):
        found["command"] = None
    found |= {
        key: service[key] for key in _OF_IMAGE if service.get(key) or (key, service.get(key)) == ("entrypoint", [])
    }
    found |= dict(_healthcheck(service.get("healthcheck") or {}))
    for variable, value in (service.get("environment") or {}).items():
        found[VARIABLE + variable] = None if value is None else f"={value}"
    found |= _labels(service.get("labels") or {})
    found |= {key: convert(service[key]) for key, (_name, convert) in _OF_HOST.items() if service.get(key)}
    found |= {key: service.get(key) for key in _OF_CONFIG}
    found["image"] = _image(service["image"]) if service.get("image") else present.get("image")  # else Compose names it
    found["stop_grace_period"] = _nanoseconds(service.get("stop_grace_period") or "") // 10**9
    reserved = service.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices", ())
    found["gpus"] = bool(service.get("gpus")) or any("gpu" in one.get("capabilities", ()) for one in reserved)
    found["tmpfs"] = _words(text if ":" in text else f"{text}:" for text in service.get("tmpfs") or ())
    found["ports"] = _words(
        _port(one.get("host_ip"), one.get("published"), f"{one['target']}/{one.get('protocol') or 'tcp'}")
        for one in service.get("ports") or ()
    )
    # Compose carries over what is mounted at the volumes of an image, and ``docker update`` is kept.
    inherited = {MOUNT + posixpath.normpath(path) for path in item.defaults.get("Volumes") or ()}
    for key, value in present.items():
        is_lent = key.startswith(MOUNT) and bool(service.get("volumes_from") or service.get("use_api_socket"))
        if key in inherited or is_lent or key.startswith("the limit ") or key == "restart":
            found[key] = value
    return _cleaned(found | dict(_mounts(service, config, present)) | dict(_networks(service, config, item)))


def _healthcheck(check: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    for key in _CHECK:
        if value := ["NONE"] if key == "test" and check.get("disable") else check.get(key):
            yield f"healthcheck.{key}", _nanoseconds(value) if isinstance(value, str) else value


def _nanoseconds(duration: str) -> int:
    return round(sum(float(count) * _UNITS[unit] for count, unit in re.findall(r"([\d.]+)([muµn]s|[hms])", duration)))


def _mounts(service: Mapping[str, Any], config: Config, present: Values) -> Iterator[tuple[str, Any]]:
    for mount in service.get("volumes") or ():
        key, source = MOUNT + posixpath.normpath(mount["target"]), mount.get("source", "")
        if mount["type"] == "bind":
            yield key, [posixpath.normpath(source), not mount.get("read_only")]
        elif mount["type"] == "volume" and source:
            yield key, [config.volumes.get(source, {}).get("name", source), not mount.get("read_only")]
        elif mount["type"] == "volume":
            yield key, present.get(key, ["", True])
    for path, source in files_of(service, config):
        if source.get("file"):
            yield MOUNT + path, [posixpath.normpath(source["file"]), False]


def files_of(service: Mapping[str, Any], config: Config) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the path in the container and the definition of each of the secrets and configs of a service."""
    for key, defined, folder in (("secrets", config.secrets, "/run/secrets"), ("configs", config.configs, "/")):
        for one in service.get(key) or ():
            path = posixpath.join(folder, one.get("target") or one["source"])
            yield posixpath.normpath(path), defined.get(one["source"], {})


def _networks(service: Mapping[str, Any], config: Config, item: Inspected) -> Iterator[tuple[str, Any]]:
    if (mode := service.get("network_mode")) and _mode(mode) != "shared":
        yield NETWORK + ("bridge" if mode == "default" else mode), ["", "", []]
    automatic = {item.name.lstrip("/"), service.get("hostname")}
    automatic.add(((item.config or {}).get("Labels") or {}).get(COMPOSE_LABEL + "service"))
    for name, given in (service.get("networks") or {}).items():
        endpoint = given or {}
        aliases = _words(set(endpoint.get("aliases") or ()) - automatic)
        key = NETWORK + config.networks.get(name, {}).get("name", name)
        yield key, [endpoint.get("ipv4_address", ""), endpoint.get("ipv6_address", ""), aliases]


@_known_forms()
def against_files(item: Inspected, config: Config, name: str) -> list[str]:
    """Return the settings that a container would lose or gain by its files, without those that an update keeps."""
    present, wanted = of_container(item), of_service(item, config, name)
    given = config.services[name].get("environment") or {}
    kept = {VARIABLE + variable for pair in PROXIES.values() for variable in pair if variable not in given}
    kept |= {key for key in present if key.startswith(NETWORK) and key not in wanted}
    kept |= (
        _labels(item.defaults.get("Labels") or {}).keys() - _labels(config.services[name].get("labels") or {}).keys()
    )
    return [key for key in sorted({*present, *wanted} - kept) if present.get(key) != wanted.get(key)]


@_known_forms()
def unmet(service: Mapping[str, Any], item: Inspected) -> list[str]:
    """Return what the files ask for in vain; where they are silent, the engine's own defaults count."""
    return list(_unmet(service, item))


def _unmet(service: Mapping[str, Any], item: Inspected) -> Iterator[str]:
    host, logging = item.host, service.get("logging") or {}
    logged = host.get("LogConfig") or {}
    if logging.get("driver", logged.get("Type")) != logged.get("Type"):
        yield "logging"
    if not (logging.get("options") or {}).items() <= (logged.get("Config") or {}).items():
        yield "logging.options"
    if not set(service.get("ulimits") or ()) <= {one["Name"] for one in host.get("Ulimits") or ()}:
        yield "ulimits"
    for key, name in (("shm_size", "ShmSize"), ("runtime", "Runtime")):
        if service.get(key) and str(service[key]) != str(host.get(name)):
            yield key
    limits = service.get("deploy", {}).get("resources", {}).get("limits", {})
    for key, other, name in (("mem_limit", "memory", "Memory"), ("cpus", "cpus", "NanoCpus")):
        if float(service.get(key) or limits.get(other) or 0) and not host.get(name):
            yield key


@_known_forms()
def fingerprint(item: Inspected, salt: str) -> Fingerprint:
    """Return the settings in a form that can be stored: each as a hash, too short to give its value away."""
    values, defaults = of_container(item), _cleaned(_of_config(item.defaults))
    declared = {MOUNT + posixpath.normpath(path) for path in item.defaults.get("Volumes") or ()}
    inherited = [key for key, value in values.items() if value == defaults.get(key)]
    inherited += _labels(item.defaults.get("Labels") or {})
    inherited += [key for key in declared if key in values and _ANONYMOUS.fullmatch(values[key][0])]
    texts = {key: json.dumps([salt, value], sort_keys=True) for key, value in values.items()}
    hashes = {key: hashlib.sha256(text.encode()).hexdigest()[:6] for key, text in texts.items()}
    return Fingerprint(hashes=hashes, own=sorted({*values, *defaults}.difference(inherited)))


def changes(old: Fingerprint, new: Fingerprint) -> list[str]:
    """Return the settings in which two containers differ, but for what each has from its image."""
    both = old.hashes.keys() & new.hashes.keys()
    compared = {*old.own, *new.own} | {key for key in both if key.startswith(MOUNT)}
    return [key for key in sorted(compared) if old.hashes.get(key) != new.hashes.get(key)]
