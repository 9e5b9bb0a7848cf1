"""``nanny-agent profile``: keep the present state of this machine or a guest, as each check and patch does."""

import argparse
import os

from nanny_ops.agent.settings import Settings
from nanny_ops.cli.node.diagnose import find_guest, profile_store
from nanny_ops.diagnosis import profile_history
from nanny_ops.errors import SettingsError
from nanny_ops.machine.investigation import profile_reading
from nanny_ops.machine.procedure.probe import is_local
from nanny_ops.machine.targets.scope_exec import ScopeExec
from nanny_ops.protocol.diagnosis import Scope
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text import clock


def keep_profile(settings: Settings, options: argparse.Namespace) -> int:
    """Print the profile, and how it differs from the last good state. Raises SettingsError, MachineError, OSError."""
    _check_pages(options.page)
    if os.geteuid() != 0:
        raise SettingsError("Only root sees which program listens on a socket; run nanny-agent profile as root.")
    path, store = os.pathsep.join(os.get_exec_path()), profile_store(settings, options)
    scope = Scope() if options.guest is None else find_guest(options.guest, path)
    target, history = ScopeExec(scope, path), store.read(scope.vmid)
    urls = list(dict.fromkeys([*options.page, *(history.pages() if history else ())]))
    taken, now = profile_reading.take(target, urls), clock.now()
    store.state_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
    store.add(scope.vmid, [(taken, now)])
    for item in taken.items:
        print(f"{item.kind:8}{item.name} {item.state} {item.program}".rstrip())
    if history and history.system == taken.system:
        for change, _ in profile_history.changes(history, taken, now):
            print(f"Since the last good state: {change.text}.")
    print(f"The profile of the {target.name} was saved as the baseline for investigations.")
    return 0


def _check_pages(urls: list[str]) -> None:
    if len(urls) > profile_reading.MAX_PAGES:
        raise SettingsError(f"--page can be given {profile_reading.MAX_PAGES} times at most.")
    for url in urls:
        if not url.startswith(("http://", "https://")) or not is_local(Probe(kind="http", url=url)):
            raise SettingsError(f"--page takes a page of the target itself, such as http://localhost/, not '{url}'.")
