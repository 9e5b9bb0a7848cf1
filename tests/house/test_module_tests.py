"""Every module has a test of its own; the test of a namesake in another package does not count."""

import re
from collections import Counter
from fnmatch import fnmatch

from tests.house.tree import ROOT, modules

#: Packages that are tested through their callers, and the test files that do so.
THROUGH_CALLERS = {
    "cli": "integration/control/test_cli_*",
    "control.api": "integration/control/test_*_api.py",
    "control.store": "unit/control/services/*",
    "lab.pve.*": "unit/lab/pve/*",
}
#: Modules whose tests have another name or place.
ELSEWHERE = {
    "agent.trial": "unit/agent/operations/test_update.py",
    "cli.investigation": "integration/control/test_investigation_turns.py",
    "cli.left_behind": "unit/control/services/test_left_behind.py",
    "control.services.rollout_approval": "unit/control/services/test_rollout_action.py",
    "cli.script": "integration/control/test_cli_signing_key.py",
    "client.agent": "integration/control/test_cli_release_update.py",
    "client.fleet": "unit/cli/test_proxmox.py",
    "client.investigation": "integration/control/test_investigation_turns.py",
    "client.order": "unit/cli/test_order.py",
    "client.patch": "integration/control/test_cli_login.py",
    "client.reboot": "unit/cli/test_reboot.py",
    "client.rollout": "unit/cli/test_rollout_rollout_terms_and_rollout_view.py",
    "client.schedule": "unit/cli/test_window_view_and_schedule_view.py",
    "client.script": "integration/control/test_cli_signing_key.py",
    "cli.mcp": "integration/control/test_tool_api.py",
    "client.tool": "integration/control/test_tool_api.py",
    "control.api.mcp": "integration/control/test_tool_api.py",
    "control.store.assistant": "integration/control/test_tool_api.py",
    "mcp_server": "integration/control/test_tool_api.py",
    "protocol.assistant": "integration/control/test_tool_api.py",
    "client.token": "integration/control/test_token_api.py",
    "client.window": "unit/cli/test_window_view_and_schedule_view.py",
    "control.api.account": "integration/control/test_user_api.py",
    "control.api.alert": "integration/control/test_investigation_turns.py",
    "control.api.event": "integration/control/test_inventory_api.py",
    "control.api.exposition": "integration/control/test_inventory_api.py",
    "control.api.fleet": "integration/control/test_inventory_api.py",
    "control.api.history": "integration/control/test_inventory_api.py",
    "control.api.host": "integration/collection/test_inventory.py",
    "control.api.offline_schedule": "unit/agent/test_offline_schedule.py",
    "control.api.output": "integration/control/test_watch_api.py",
    "control.api.package_exception": "integration/collection/test_modules.py",
    "control.api.patch_batch": "integration/control/test_watch_api.py",
    "control.api.play_report": "integration/collection/test_report.py",
    "control.api.playbook_run": "integration/control/test_playbook_api.py",
    "control.api.prune": "e2e/test_snapshot_prune.py",
    "control.api.reboot": "unit/control/api/test_order.py",
    "control.api.snapshot": "e2e/test_snapshot_prune.py",
    "control.api.update": "integration/control/test_release_api.py",
    "control.settings_loader": "unit/control/test_settings.py",
    "control.services.event": "integration/control/test_inventory_api.py",
    "control.services.realtime": "integration/control/test_realtime_api.py",
    "control.services.restart": "unit/control/api/test_restart.py",
    "control.store.fact": "unit/control/services/test_inventory.py",
    "control.legacy.api": "integration/control/test_legacy_api.py",
    "control.store.corpus_tables": "integration/control/test_corpus_api.py",
    "control.store.llm_cache_tables": "unit/control/services/test_llm_cache.py",
    "control.store.notification": "unit/control/notifications/test_outbox.py",
    "control.store.notification_tables": "unit/control/notifications/test_target.py",
    "control.store.reference": "integration/control/test_reference_api.py",
    "control.store.rollout_tables": "unit/control/services/test_rollout_and_rollout_view.py",
    "control.web.rollout": "integration/control/test_rollout_console.py",
    "errors.agent": "unit/agent/test_client.py",
    "errors.model": "unit/control/llm/test_provider.py",
    "errors.operator": "house/test_error_tree.py",
    "errors.proxmox": "unit/machine/proxmox/test_refusal.py",
    "helper.app": "integration/test_helper.py",
    "lab.browser": "e2e/test_console.py",
    "lab.demo_tour": "e2e/test_console.py",
    "lab.pve.call": "unit/lab/pve/test_access.py",
    "machine.proxmox.cluster": "unit/machine/proxmox/test_sections.py",
    "protocol.audit": "integration/control/test_audit_api.py",
    "protocol.dialect": "unit/control/services/test_capability.py",
    "protocol.guest": "unit/machine/proxmox/test_row_odd.py",
    "protocol.node": "unit/machine/proxmox/test_row_odd.py",
    "protocol.notification": "integration/control/test_cli_notification.py",
    "protocol.release": "integration/control/test_release_api.py",
    "protocol.user": "integration/control/test_user_api.py",
    "protocol.watch": "integration/control/test_watch_api.py",
}


def untested(names: list[str], tests: dict[str, str]) -> list[str]:
    """Return the modules without a test; ``tests`` has the source of each file by its path below tests/."""
    stems = Counter(name.rpartition(".")[2] for name in names)

    def is_tested(name: str) -> bool:
        package, _, stem = name.rpartition(".")
        named = [path for path in tests if f"_{stem.strip('_')}_" in path.rpartition("/")[2].replace(".py", "_")]
        places = [f"*/{package.replace('.', '/')}/test_*"]
        places += [place for caller, place in THROUGH_CALLERS.items() if fnmatch(package, caller)]
        imported = rf"nanny_ops\.{package}(\.| import .*\b){stem}\b"
        return any(
            stems[stem] == 1 or any(fnmatch(path, place) for place in places) or re.search(imported, tests[path])
            for path in named
        )

    return [name for name in names if not is_tested(name)]


def test_every_module_has_a_test() -> None:
    folder = ROOT / "tests"
    tests = {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("test_*.py")}
    names = [module.name.removeprefix("nanny_ops.") for module in modules() if module.path.stem != "__init__"]
    assert [name for name in untested(names, tests) if ELSEWHERE.get(name) not in tests] == []
    assert set(ELSEWHERE) <= set(names)


def test_the_test_of_a_namesake_does_not_count() -> None:
    assert untested(["agent.trial", "machine.trial"], {"unit/machine/test_trial.py": ""}) == ["agent.trial"]


def test_a_part_of_a_word_does_not_count() -> None:
    assert untested(["agent.pool", "agent.spool"], {"unit/agent/test_spool.py": ""}) == ["agent.pool"]
