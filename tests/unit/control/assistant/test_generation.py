"""Documents about a constructed cluster."""

from dataclasses import replace
from typing import Any

from nanny_ops.control.assistant.generation import perform
from nanny_ops.control.documents import generation
from nanny_ops.control.documents.store.generation_store import FileSpec
from nanny_ops.control.orders import jobs
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.shared_output_store import outputs_in
from nanny_ops.protocol.documents.generation import ContentParameters, ContentRequest
from tests.unit.control.assistant.site import TEAM, Site


async def write(site: Site, kind: Any, topic: str, **parameters: Any) -> str:
    request = ContentRequest(topic=topic, content_type=kind, parameters=ContentParameters(**parameters))
    order = site.database.write_now(lambda tx: generation.start_content(tx, site.person, request, site.now))
    await perform(jobs.Job(order, site.database, site.settings, lambda: site.now))
    file = outputs_in(site.settings.data_dir, site.database).open_file(order.id, order.request_as(FileSpec).file)
    assert file is not None
    with file:
        return file.read().decode()


async def test_scope_style_and_topic_shape_a_document(site: Site) -> None:
    plan = await write(site, "maintenance_plan", "Saturday", scope="web*")
    assert site.call("security_updates", targets=["web*"]).summary in plan
    assert "| web1" in plan
    assert "db1" not in plan
    assert "|" not in await write(site, "maintenance_report", "January", style="executive")
    assert "## Security updates" in await write(site, "documentation", "security updates")


async def test_runbooks_and_postmortems_quote_their_sources(site: Site) -> None:
    assert "## Inodes exhausted" in await write(site, "runbook", "out of inodes", length="brief")
    assert "No investigation matches" in await write(site, "postmortem", "mail outage")
    order = jobs.build("investigation", TEAM, site.person.id, {"issue": "Mail is late"}, site.now)
    order = replace(order, status="completed", result={"resolution": "The spool was full."})
    site.database.write_now(lambda tx: order_store.add(tx, order))
    for topic in ("mail outage", order.id):
        assert "The spool was full." in await write(site, "postmortem", topic)
