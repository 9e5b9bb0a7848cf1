"""``nanny-ops release``, ``agent update`` and ``update`` against a real control plane."""

import json
import uuid

from nanny_ops.cli.operator.agents import agent as agents
from nanny_ops.cli.operator.agents import release
from nanny_ops.cli.operator.tasks import task
from nanny_ops.errors import SettingsError
from tests.fakes.release import archive
from tests.integration.control.test_cli_signing_key import call


def test_a_release_is_added_ordered_and_cancelled(server, operator, enrol, tmp_path):
    def run(command, *words):
        result = call(server, operator, command.app, *words)
        assert result.exit_code == 0, (result.output, result.exception)
        return result.stdout.strip()

    version, file, agent_id = f"1.0+{uuid.uuid4().hex[:8]}", tmp_path / "agent.tar", enrol().id
    file.write_bytes(archive(version))
    release_id = run(release, "add", str(file))
    assert version in run(release, "list")
    assert json.loads(run(release, "show", release_id[:-2], "--json"))["size"] == file.stat().st_size

    order = run(agents, "update", agent_id, "--release", release_id)
    assert [
        row["id"] for row in json.loads(run(task, "history", "--kind", "update", "--agent", agent_id, "--json"))
    ] == [order]
    assert version in run(task, "show", order)
    assert run(task, "cancel", order) == f"{order} is cancelled."


def test_a_missing_archive_is_named(server, operator, tmp_path):
    error = call(server, operator, release.app, "add", str(tmp_path / "absent.tar")).exception
    assert isinstance(error, SettingsError)
    assert "absent.tar cannot be read" in error.message
