"""What is stored of an investigation, and for how long."""

from datetime import timedelta

from nanny_ops.control.admin import retention
from nanny_ops.control.orders.store.output_store import Outputs
from tests.fakes.model import resolution
from tests.unit.control.investigations.site import Model, Site


async def test_outputs_are_masked_and_deleted_before_the_diagnosis(site: Site) -> None:
    site.machine = lambda _: {"output": "a\0b password=hunter2", "exit_code": 1}
    site.configure(Model(resolution()))
    ended = await site.run()
    assert site.transcript(ended.id).rule_results[0].command_results[0].output == "a\0b password=*******"
    site.write(
        lambda tx: retention.delete_outputs(tx, Outputs(site.folder), site.settings, site.now + timedelta(days=91))
    )
    assert (site.transcript(ended.id).steps, site.get(ended.id)) == ([], ended)
