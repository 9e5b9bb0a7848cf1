"""Find the configuration files that changed lately, by their times; their content is not read."""

import re
from collections.abc import Iterable
from dataclasses import replace

from nanny_ops.diagnosis.sources.counters import extract, now
from nanny_ops.diagnosis.sources.package_history import PERIOD_DAYS, RUN_GAP, Change, package_changes
from nanny_ops.diagnosis.sources.recent_logs import DAY
from nanny_ops.diagnosis.survey import Output, Survey, optional, shared

MAX_FILES = 60
#: A file that was written at most this many seconds after a package changed is probably the package's work.
_INSTALLING = 60
#: The endings of the version that a package manager leaves beside a configuration file.
UNUSED, SAVED = "dpkg-dist|dpkg-new|ucf-dist|ucf-new|rpmnew|apk-new|pacnew", "dpkg-old|dpkg-bak|ucf-old|rpmsave|pacsave"
_LEFTOVER = f"[.]({UNUSED}|{SAVED})$"
#: Written at every start, by every installation, or by editors.
_ROUTINE = (
    "^/etc/(alternatives|ssl/certs|pki/ca-trust|ca-certificates/extracted|rc.[.]d|[.]git|lvm/(archive|backup)|nanny[^/]*"
    "|apparmor.d/cache|console-setup|selinux/[^/]*/policy|fonts)/|^/etc/(ld.so.cache|mtab|adjtime|machine-id|hostname"
    "|mailcap|shells|blkid.tab|g?shadow|group|sub[ug]id|pass.d|[.][^/]*|zfs/zpool.cache|apk/world)$|[-~]$|[.](sw.|lock)$"
)
#: The files that nanny-ops writes into a target, such as its apt pins, have its name.
_OURS = re.compile(r"^/etc/.*nanny-ops")
_NEWEST = f"-mtime -{PERIOD_DAYS} -exec ls -dt '{{}}' +"
_IN_ETC = (
    f"find /etc /usr/local/etc -xdev ! -type d {_NEWEST} | grep -v -E '{_ROUTINE}' | head -n {MAX_FILES}; "
    f"find /etc -xdev -type f | grep -E '{_LEFTOVER}' | head -n {MAX_FILES}"
)
_OF_APPLICATIONS = (
    "timeout 3 find /opt /var/www -xdev -maxdepth 5 '(' -name node_modules -o -name vendor -o -name .git -o -name lib"
    " ')' -prune -o -type f '(' -iname 'config*' -o -iname '*settings*' -o -name '*config.*' -o -name '*.conf'"
    f" -o -name '*.env' -o -name '*.ini' -o -name '*compose.y*ml' ')' ! -name '*.pyc' {_NEWEST} | head -n 10"
)
#: Not in /srv and /home, where a pattern would wait for a network file system that hangs.
_ENVIRONMENTS = "/opt/* /opt/*/*env /opt/*/.venv /var/www/*/*env /usr/local"
#: What pip, npm and Composer write for an installation.
_OF_MODULES = (
    *(f"{folder}/lib/python3*/*-packages/*.dist-info" for folder in _ENVIRONMENTS.split()),
    *(f"{folder}/*/node_modules/.package-lock.json" for folder in ("/opt", "/var/www")),
    "/var/www/*/vendor/composer/installed.json",
)
_MODULE = re.compile(r"(/.+)/lib/python3[^/]*/\w+-packages/([\w.]+)-([^/]+)\.dist-info")
_MANAGED = re.compile(r"(/.+)/(?:(node_modules)/\.package-lock|vendor/composer/installed)\.json")
#: Folders whose files are all in force, so that removing one changes a program.
_DROP_INS = "/etc/cron.d /etc/cron.*ly /etc/*/*-enabled /etc/*/conf*.d /etc/php.d /etc/php/*/*/conf.d"
#: NannyAgent, which investigates only nodes, refuses a whole command for such a word; these files are left out there.
_REFUSED_WORDS = re.compile(
    r"(?i)(rm|mv|dd|kill|mount|wget|curl)$|mkfs|fdisk|parted|shutdown|reboot|halt|poweroff|passwd|userdel|usermod"
    r"|chmod|chown|chgrp|killall|pkill"
)
#: A path that needs no quotes.
PLAIN_PATH = r"/[\w@+./:-]*\w"


def listings(survey: Survey) -> tuple[Output, ...]:
    """Request the names of the files, and the times of modules and of folders."""
    dated = (f"stat -c '%Y %n' {paths} | sort -rn | head -n 30" for paths in (" ".join(_OF_MODULES), _DROP_INS))
    return tuple(map(survey.run, (_IN_ETC, _OF_APPLICATIONS, *dated)))


@shared
def file_changes(survey: Survey) -> list[Change]:
    """Return the files that were written in the period, and not by nanny-ops, latest first. Raises Unchecked."""
    in_etc, of_applications, modules, folders = listings(survey)
    outputs = in_etc.require(any_status=True), of_applications
    times = file_times(survey, (path for output in outputs for path in output.findall(rf"(?a)^{PLAIN_PATH}$")))
    installed = {change.time for change in optional(package_changes, survey) or []}
    changes = []
    for path, (content, inode) in times.items():
        # What a package brings keeps the time of its content; only the inode tells when it was put there.
        brought = re.search(_LEFTOVER, path) or any(content < time <= inode < time + RUN_GAP for time in installed)
        changes.append(Change(time=inode if brought else content, name=path, action="changed"))
    # A folder's time also changes when a package or an editor writes a file in it.
    listed_since = min((change.time for change in changes), default=0) if len(times) >= MAX_FILES else 0
    for folder in _dated(folders):
        inside = [change.time for change in changes if change.name.startswith(f"{folder.name}/")]
        if folder.time > listed_since and all(abs(folder.time - time) > RUN_GAP for time in (*installed, *inside)):
            changes.append(replace(folder, name=f"{folder.name}/"))
    changes += _dated(modules)
    recent = [change for change in changes if -DAY < now(survey) - change.time < PERIOD_DAYS * DAY]
    recent = [change for change in recent if not _OURS.match(change.name)]
    return sorted(recent, key=lambda change: -change.time)


def _dated(output: Output) -> list[Change]:
    rows = output.findall(rf"(?a)^(\d+) ({PLAIN_PATH})$")
    return [Change(time=int(time), name=path, action="changed") for time, path in rows]


def file_times(survey: Survey, paths: Iterable[str]) -> dict[str, tuple[int, int]]:
    """Return when the content and the inode of each file last changed; BusyBox's find cannot print that."""
    operands = ""
    for path in dict.fromkeys(paths):
        refused = ".." in path or (survey.scope.type == "node" and _REFUSED_WORDS.search(path))
        if not refused and len(operands) + len(path) < 8000:  # the catalogue's limit for a line
            operands += f" {path}"
    if not operands:
        return {}
    rows = survey.run(f"stat -c '%Y %Z %n'{operands}").require(any_status=True).findall(r"^(\d+) (\d+) (/.*)$")
    return {path: (int(content), int(inode)) for content, inode, path in rows}


def is_leftover(change: Change) -> bool:
    """Return whether a package manager has left the file beside a configuration file."""
    return change.is_file and bool(re.search(_LEFTOVER, change.name))


def by_package(change: Change, known: Iterable[Change]) -> Change | None:
    """Return the change of a package that probably wrote a file."""
    packages = (other for other in known if change.is_file and not other.is_file and not is_module(change))
    return next((other for other in packages if 0 <= change.time - other.time <= _INSTALLING), None)


def is_default(change: Change, known: Iterable[Change]) -> bool:
    """Return whether a file came with the first installation of a package after which its path is named."""
    words = set(re.findall(r"/([a-z]+)", change.name))
    new = (other for other in known if other.action == "installed" and extract("^([a-z]+)", other.name) in words)
    return not is_leftover(change) and by_package(change, new) is not None


def is_module(change: Change) -> bool:
    """Return whether pip, npm or Composer has installed something."""
    return bool(_MODULE.fullmatch(change.name) or _MANAGED.fullmatch(change.name))


def python_module(change: Change) -> str:
    """Return the name of the module that pip has installed, in lower case."""
    return found[2].lower() if (found := _MODULE.fullmatch(change.name)) else ""


def describe(change: Change) -> str:
    """Return a change as a sentence without its time."""
    original, _, ending = change.name.rpartition(".")
    if found := _MODULE.fullmatch(change.name):
        return f"the Python package {found[2]} {found[3]} was installed in {found[1]}"
    if found := _MANAGED.fullmatch(change.name):
        return f"{'npm' if found[2] else 'Composer'} changed the packages in {found[1]}"
    if change.name.endswith("/"):
        return f"a file in {change.name[:-1]} was removed or moved"
    if not is_leftover(change):
        return str(change)
    if re.fullmatch(UNUSED, ending):
        return f"{original} was kept, and the package's new version was left as .{ending}"
    return f"{original} was replaced or removed by its package, and saved as .{ending}"
