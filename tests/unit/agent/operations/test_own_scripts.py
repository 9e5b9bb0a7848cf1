"""Where the policy allows no own scripts, the daemon takes the script from its package, also without a helper."""

from pathlib import Path
from typing import Any

import pytest

from nanny_ops.agent.order import Refused
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.operation import Outcome
from tests.unit.agent.operations.test_patch import Bench

#: As from a control plane that has only another version.
APT = {"shipped_script": "apt", "script_id": "apt-0123456789abcdef", "script_url": "/nowhere", "mode": "apply"}


@pytest.fixture
def bench(tmp_path: Path) -> Bench:
    found = Bench(tmp_path)
    found.policy = Policy(own_scripts=frozenset())
    return found


def test_the_version_of_the_package_runs(bench: Bench) -> None:
    assert bench.run(**APT, exclude=["a"]).success
    (job,) = bench.machine.started
    assert (job.script, job.argv) == (shipped.content("apt"), ["--exclude=a"])
    assert job.script_id == f"apt-{job.sha256[:16]}"


@pytest.mark.parametrize(
    ("order", "what"),
    [
        ({}, "this script"),
        (APT | {"script_args": "-o A=b"}, "the argument '-o'"),
        (APT | {"probes": [{"kind": "command", "argv": ["true"]}]}, "command probes"),
    ],
)
def test_other_content_is_refused_with_the_command_that_allows_it(
    bench: Bench, order: dict[str, Any], what: str
) -> None:
    with pytest.raises(Refused) as refused:
        bench.run(**order)
    assert f"does not allow {what}:" in refused.value.finding.reason
    assert "'nanny-agent allow own-scripts-on-host'" in refused.value.finding.reason
    assert not bench.machine.starts


def test_exclusions_that_come_with_the_start_are_checked_too(bench: Bench) -> None:
    bench.session.amended = {"exclude": ["a b"]}
    assert bench.refusal(**APT) is Outcome.REFUSED


def test_a_name_is_no_path(bench: Bench) -> None:
    assert bench.refusal(**APT | {"shipped_script": "../common"}) is Outcome.SCRIPT_UNKNOWN


@pytest.mark.parametrize(
    ("order", "saves"),
    [
        ({"save_packages": True, "probes": [{"kind": "services"}]}, True),
        ({"save_packages": True}, False),
        ({"probes": [{"kind": "services"}]}, False),  # as from an older control plane
    ],
)
def test_only_a_careful_patch_saves_packages(bench: Bench, order: dict[str, Any], saves: bool) -> None:
    bench.run(**APT, **order)
    assert bench.machine.started[0].plan.save_packages is saves
