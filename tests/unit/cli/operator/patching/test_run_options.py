"""``nanny-ops patch`` sends only the options that were typed, and the control plane adds the safeguards."""

from contextlib import nullcontext
from typing import Any
from unittest.mock import Mock

import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator import main
from nanny_ops.cli.operator.patching import run_options
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.rollout import RolloutTerms
from tests.unit.cli.operator.test_mistakes import Run, answer, run

__all__ = ["run"]
DRAIN = "drain-5f5763d556f584f2"


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """Note each request that starts a rollout."""
    found, start = [], Client.start_rollout

    def noting(client: Client, request: dict[str, Any], *, key: str) -> Any:
        found.append(request)
        return start(client, request, key=key)

    monkeypatch.setattr(Client, "start_rollout", noting)
    return found


def test_each_option_sets_a_field_of_the_terms() -> None:
    terms = RolloutTerms(policy=PatchTerms(mode="apply"))
    for part, name in {field for option in run_options.NAMES for field in run_options.fields_of(option)}:
        assert hasattr(getattr(terms, part) if part else terms, name), name


def test_options_become_fields() -> None:
    given = {"tag": ["web,shop"], "guest": ["100-120"], "updates": "security", "exclude_guest": ["db*"], "recheck": 0}
    given |= {"probe": ["unit:nginx"], "pre_hook": [DRAIN], "bake": 60, "restart_services": False, "protect": None}
    assert run_options.to_terms(given) == {
        "select": {"tags": ["web", "shop"], "ranges": ["100-120"], "updates": "security"},
        "exclude": {"names": ["db*"]},
        "recheck_minutes": 0,
        "policy": {
            "probes": [{"kind": "unit", "unit": "nginx"}],
            "hooks": [{"stage": "pre", "script_id": DRAIN, "on_failure": "must-succeed"}],
            "bake_seconds": 60,
            "restart_services": False,
        },
    }
    with pytest.raises(SettingsError, match="either"):
        run_options.to_terms({"probe": ["none", "tcp:80"]})


@pytest.mark.parametrize(
    ("words", "fields"),
    [
        ("web1", {"policy": {}, "careful": True, "by_hand": True}),
        ("web1 --no-reboot", {"policy": {}, "careful": True, "by_hand": True, "reboot": "never"}),
        ("web1 --careful", {"policy": {}, "careful": True}),
        ("web1 --approvers 1", {"policy": {}, "careful": True, "approvers": 1}),
        ("--all", {"policy": {}, "careful": True, "all": True}),
        ("--tag web --dry-run --reboot always --approvers 1", {"policy": {"mode": "dry-run"}, "by_hand": True}),
    ],
)
def test_the_command_computes_no_default(run: Run, sent: list[Any], words: str, fields: dict[str, Any]) -> None:
    run(f"patch {words} --yes --no-wait")
    assert [{name: one[name] for name in one.keys() - {"name", "select", "exclude"}} for one in sent] == [fields]


@pytest.mark.parametrize("targets", ["web1 web2", "--tag web"])
@pytest.mark.parametrize(
    ("option", "changed"),
    [
        ("", {}),
        ("--protect none", {"protect": "none"}),
        ("--probe none", {"probes": []}),
        ("--no-restart-services", {"restart_services": False}),
        ("--rollback never", {"rollback": "never"}),
    ],
)
def test_an_option_switches_off_only_its_safeguard(run: Run, targets: str, option: str, changed: Any) -> None:
    request = answer(run, f"patch {targets} {option} --preview")["request"]
    policy = request["policy"] | {"probes": [probe["kind"] for probe in request["policy"]["probes"]]}
    expected = {"mode": "apply", "protect": "prefer-snapshot", "probes": ["services"], "restart_services": True}
    expected |= {"rollback": "auto"} | changed
    assert {name: policy[name] for name in expected} == expected
    assert (request["rings"][0]["canary"], request["reboot"]) == (True, "if-required")


def test_no_host_is_rebooted_unless_a_selection_is_told_to(run: Run) -> None:
    for words, rule in (("pve1", "never"), ("--kind host", "never"), ("--kind host --reboot always", "always")):
        assert answer(run, f"patch {words} --preview")["request"]["reboot"] == rule
    with pytest.raises(SettingsError, match="node patch"):
        run("patch pve1 --reboot always --yes")


@pytest.mark.usefixtures("run")
@pytest.mark.parametrize(
    "line",
    [
        "patch run --guest web1 --yes",
        "patch run --all --careful --yes",
        "patch run web1 --yes",
        "patch watch web1 --yes",
        "rollout start --all --yes",
        "rollout plan --all",
        "task run patch --guest web1 --set mode=apply",
    ],
)
def test_a_second_way_to_patch_starts_nothing(fleet: TestClient, line: str) -> None:
    assert CliRunner().invoke(main.app, line).exit_code != 0
    assert fleet.get("/api/orders").json()["total"] == 0


@pytest.mark.parametrize("option", ["--guest", "--tag", "--pool", "--node", "--cluster"])
@pytest.mark.parametrize("command", ["schedule add wide sat 02:00 --os debian", "schedule change weekly"])
def test_an_empty_criterion_does_not_widen_a_schedule(run: Run, command: str, option: str) -> None:
    run("schedule add weekly sun 02:00 --os debian --tag web")
    with pytest.raises(SettingsError, match=f"{option} is empty"):
        run(f"{command} {option} ,")


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("given", "part", "fields"),
    [
        ({"exclude_tag": [""]}, "exclude", {"tags": []}),
        ({"exclude_tag": ["a", "b,c"]}, "exclude", {"tags": ["a", "b", "c"]}),
        ({"exclude_pool": ["a"], "exclude_node": ["b"]}, "exclude", {"pools": ["a"], "nodes": ["b"]}),
        ({"exclude_guest": ["1,a,3-4", "2,b"]}, "exclude", {"vmids": [1, 2], "ranges": ["3-4"], "names": ["a", "b"]}),
        ({"guest": ["101", "id:a", "id:b"]}, "select", {"vmids": [101], "guest_ids": ["a", "b"]}),
        ({"pool": ["", "a"], "node": ["b"]}, "select", {"pools": ["a"], "nodes": ["b"]}),
        ({"cluster": ["a"], "kind": ["lxc"]}, "select", {"clusters": ["a"], "kinds": ["lxc"]}),
        ({"exclude": ["a", "b"], "images": False}, "policy", {"exclude": ["a", "b"], "update_images": False}),
        ({"keep_backups": True, "rollback": "never"}, "policy", {"keep_backups": True, "rollback": "never"}),
        ({"probe": ["none"]}, "policy", {"probes": []}),
    ],
)
def test_every_value_of_a_limit_reaches_its_part_of_the_terms(given: dict, part: str, fields: dict) -> None:
    assert run_options.to_terms(given) == {"policy": {}, "select": {}, "exclude": {}} | {part: fields}


@pytest.mark.safeguard
def test_each_hook_and_probe_is_sent_and_none_excludes_other_probes_at_any_place() -> None:
    policy = run_options.to_policy({"pre_hook": ["a", "b"], "post_hook": ["c"], "probe": ["unit:a", "unit:b"]})
    assert [(one["stage"], one["script_id"]) for one in policy["hooks"]] == [("pre", "a"), ("pre", "b"), ("post", "c")]
    assert [one["unit"] for one in policy["probes"]] == ["a", "b"]
    with pytest.raises(SettingsError):
        run_options.to_policy({"probe": ["unit:a", "none"]})


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("typed", "guests"),
    [
        (None, None),
        (["101", "103-105"], ["101", "103-105"]),
        (["web", "db*"], ["web", "db*"]),
        (["web,101", "db"], ["101", "id:guest-web", "id:guest-db"]),
        *((["101", "web", pattern], SettingsError) for pattern in ("d*", "d?", "d[b]")),
    ],
)
def test_names_among_vmids_become_ids_and_a_pattern_among_them_is_refused(
    monkeypatch: pytest.MonkeyPatch, typed: list[str] | None, guests: Any
) -> None:
    known = [{"id": f"guest-{name}", "name": name} for name in ("db", "web")]
    monkeypatch.setattr(run_options, "connect", lambda: nullcontext(Mock(inventory=lambda *_: known)))
    with pytest.raises(SettingsError) if guests is SettingsError else nullcontext():
        assert run_options._of_one_form(Mock(resilient_parsing=False), typed) == guests


@pytest.mark.safeguard
def test_a_ring_has_all_its_limits() -> None:
    ring = run_options.parse_ring("canary,tag=a,tag=b,bake=30m,failures=2,concurrency=3")
    assert ring == {"canary": True, "tags": ["a", "b"], "bake_seconds": 1800, "max_failures": 2, "concurrency": 3}
    assert run_options.parse_ring("50%,failures=10%") == {"percent": 50, "max_failure_percent": 10}


@pytest.mark.safeguard
@pytest.mark.parametrize("text", ["", "tag=", "canary,name=", "canary,5", "concurrency=5%", "tags=a", "50%,60%"])
def test_a_ring_with_an_empty_unknown_or_repeated_part_is_refused(text: str) -> None:
    with pytest.raises(SettingsError):
        run_options.parse_ring(text)
