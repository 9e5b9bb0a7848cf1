"""Run a playbook by ansible-runner and pass each event to the caller. Only this module imports it."""

import json
import os
import pwd
import shlex
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from nanny_ops.control.playbooks import token_relay
from nanny_ops.control.playbooks.catalogue import shipped_collections
from nanny_ops.control.playbooks.folder import Folder, Order, RunResult
from nanny_ops.control.playbooks.process_tree import MARK
from nanny_ops.control.playbooks.runner_events import RunRecorder
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.playbook_run import RunOutcome

#: Seconds between two checks whether the run must end.
TICK = 1
#: Settings in ansible-runner's folder: it must not write the output itself, as that could contain secrets.
SETTINGS = {"suppress_output_file": True, "suppress_ansible_output": True, "pexpect_timeout": TICK}
#: Variables of the control plane's environment that Ansible needs; no others are passed on, as they may be secret.
INHERITED = ("HOME", "LANG", "LC_ALL", "LOGNAME", "PATH", "SSH_AUTH_SOCK", "TMPDIR", "TZ", "USER")

#: Keys that ssh tries by default (ssh_config(5), IdentityFile).
IDENTITIES = ("id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk")
#: Ansible's default paths of collections.
COLLECTIONS = ("~/.ansible/collections", "/usr/share/ansible/collections")


def environment(order: Order, inherited: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return the environment of a run: variables that Ansible needs, its settings, and paths of secrets."""
    kept = {name: inherited[name] for name in INHERITED if name in inherited}
    kept["PATH"] = f"{Path(sys.executable).parent}:{kept.get('PATH', '/usr/bin:/bin')}"
    kept.setdefault("LANG", "C.UTF-8")
    if order.only_this_key:
        kept.pop("SSH_AUTH_SOCK", None)
    kept |= {
        MARK: order.run_id,
        "ANSIBLE_INVENTORY_ENABLED": "ansible.builtin.yaml",
        "ANSIBLE_HOST_KEY_CHECKING": "True",  # otherwise ansible-runner disables it
        "ANSIBLE_NOCOLOR": "1",
        # Otherwise facts of a host would override variables of inventory and roles, such as where a token is sent.
        "ANSIBLE_INJECT_FACT_VARS": "False",
    }
    named = {
        "ANSIBLE_PRIVATE_KEY_FILE": order.ssh_key_file,
        "ANSIBLE_VAULT_PASSWORD_FILE": order.vault_password_file,
        "ANSIBLE_REMOTE_USER": order.remote_user,
        "NANNY_OPS_URL": order.url,
        "NANNY_OPS_CA_FILE": order.ca_file,
    }
    named["ANSIBLE_SSH_COMMON_ARGS"] = " ".join(f"-o '{option}'" for option in ssh_options(order))
    if order.ansible_home:  # a service's user may have no writable home
        named["ANSIBLE_HOME"] = order.ansible_home
        named["ANSIBLE_COLLECTIONS_PATH"] = ":".join([*map(str, shipped_collections()), *COLLECTIONS])
    return kept | {name: value for name, value in named.items() if value}


def ssh_options(order: Order, home: Path | None = None) -> list[str]:
    """Return options for ssh(1) beside the key: known host keys, and other keys that it may try.

    If one key is named, ssh does not try the user's own in ``home``, which runs without a configured key rely on.
    """
    found = []
    if order.known_hosts_file or order.host_keys_file:
        files = (order.known_hosts_file or "~/.ssh/known_hosts", order.host_keys_file)
        found.append("UserKnownHostsFile=" + " ".join(f'"{path}"' for path in files if path))
    if order.only_this_key:
        return [*found, "IdentitiesOnly=yes", "IdentityAgent=none"]
    if order.with_user_keys:
        existing = (home or Path(pwd.getpwuid(os.getuid()).pw_dir)) / ".ssh"
        found += [f'IdentityFile="{existing / name}"' for name in IDENTITIES if os.access(existing / name, os.R_OK)]
    return found


def run(
    folder: Folder,
    order: Order,
    account: RunRecorder,
    cancelled: Callable[[], bool],
    printed: Callable[[str], None],
    finish: Callable[[], object],
) -> RunResult:
    """Run a playbook to its end; ``account`` receives each event, ``printed`` the output that belongs to it.

    ``finish`` kills remaining processes before ansible-runner waits for the end of their output.
    """
    import ansible_runner  # optional dependency

    stopped: list[bool] = []

    def handle(event: dict[str, Any]) -> bool:
        account.handle(event)
        if event.get("stdout"):
            printed(event["stdout"])
        return False  # so that ansible-runner does not store it

    def stop() -> bool:
        if cancelled():
            stopped.append(True)
            finish()
        return bool(stopped)

    playbook = Path(order.playbook)
    (folder.runner / "env" / "settings").write_text(json.dumps(SETTINGS))
    ended = ansible_runner.run(
        private_data_dir=str(folder.runner),
        project_dir=str(playbook.parent),
        binary=sys.executable,
        cmdline=shlex.join(["-P", "-m", token_relay.__name__, *(["--check"] if order.check else []), str(playbook)]),
        inventory=str(folder.runner / "inventory.json"),
        ident="run",
        forks=order.forks,
        quiet=True,
        fact_cache_type="memory",
        event_handler=handle,
        cancel_callback=stop,
    )
    return to_result(account, ended.rc)


def to_result(account: RunRecorder, exit_code: int | None) -> RunResult:
    """Return the result of a run by its recap; without one Ansible itself failed."""
    hosts = account.hosts
    lost = sorted(host for host, stats in hosts.items() if stats["unreachable"])
    failed = sorted(host for host, stats in hosts.items() if stats["failures"])
    bad = {*lost, *failed}
    if not account.complete:
        outcome = RunOutcome.PLAY_FAILED
        reason = "Ansible ended before its recap: " + (" ".join(account.lines) or "it printed no message.")
    elif bad:
        whole = RunOutcome.UNREACHABLE if not failed else RunOutcome.PLAY_FAILED
        outcome = RunOutcome.PARTIAL if hosts.keys() - bad else whole
        words = [f"failed on {join_names(failed)}"] if failed else []
        words += [f"{join_names(lost)} could not be reached"] if lost else []
        reason = f"It {' and '.join(words)}." if failed else f"{words[0]}."
    elif not hosts:
        outcome, reason = RunOutcome.NOTHING_TO_DO, "No host matched."
    elif exit_code:
        outcome, reason = RunOutcome.PLAY_FAILED, f"Ansible ended with {exit_code}."
    else:
        outcome, reason = RunOutcome.OK, ""
    return RunResult(outcome=outcome, reason=reason[:2000], exit_code=exit_code, hosts=hosts, left_out=account.left_out)
