"""After a failed patch, logs go to a hosted model only on request, or if the admin has switched that on."""

from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.investigations import trigger
from nanny_ops.control.settings import ModelSettings
from tests.fakes.model import resolution
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.investigations.site import AGENT, Model, Site

HOSTED = {"llm_provider": "openai", "llm_model": "m"}
OLLAMA = "http://localhost:11434/v1"


@pytest.mark.parametrize(
    ("values", "is_sent"), [({}, False), ({"llm_base_url": OLLAMA}, True), ({"investigation_after_patch": "on"}, True)]
)
async def test_the_rules_investigate_a_failed_patch_without_a_hosted_model(
    database: Database, now: datetime, tmp_path: Path, values: dict[str, Any], is_sent: bool
) -> None:
    site, model = Site(database, now, tmp_path), Model(resolution("The disk is full."))
    site.configure(model, **HOSTED, **values)
    request = trigger.request_for(AGENT.id, "host", "Uploads are failing")
    due = [trigger.Trigger(trigger.FAILED_PATCH, TEAM, "patch-1", request)]
    site.write(lambda tx: trigger.place(tx, due, site.settings, now))
    (order,) = site.orders("investigation")
    done = await site.run(order.id)
    assert (done.status, done.diagnosis is not None, bool(model.prompts)) == ("completed", True, is_sent)


async def test_a_requested_investigation_uses_a_hosted_model(database: Database, now: datetime, tmp_path: Path) -> None:
    site, model = Site(database, now, tmp_path), Model(resolution("The disk is full."))
    site.configure(model, **HOSTED)
    await site.run()
    assert len(model.prompts) == 1


@pytest.mark.parametrize(
    "host", ["LocalHost", "127.0.0.1", "[::1]", "10.1.2.3", "172.31.0.1", "192.168.1.9", "[fd00::1]"]
)
def test_ollama_on_this_machine_or_at_a_private_address_is_local(host: str) -> None:
    assert ModelSettings(provider="openai", model="qwen3:8b", base_url=f"http://{host}:11434/v1").is_local


@pytest.mark.parametrize(
    "values",
    [
        {"base_url": ""},
        *(
            {"base_url": f"http://{host}:11434/v1"}
            for host in ("ollama", "localhost.example.com", "10.0.0.1.example.com")
        ),
        *({"base_url": f"http://{host}:11434/v1"} for host in ("172.32.0.1", "192.0.2.1", "[2001:db8::1]", "[abc]")),
        {"base_url": "https://example.com/@localhost/v1"},
        *({"base_url": url} for url in ("http://localhost:4000/v1", "http://10.1.2.3:3000/openai/v1", "http://[::1]")),
        {"provider": "anthropic"},
        {"api_key": "key"},
        {"api_key_file": "/etc/key"},
        *({"model": name} for name in ("gpt-oss:120b-cloud", "glm-4.6:cloud")),
    ],
)
def test_a_model_that_may_be_hosted_is_not_local(values: dict[str, str]) -> None:
    assert not ModelSettings.model_validate({"provider": "openai", "model": "m", "base_url": OLLAMA} | values).is_local
