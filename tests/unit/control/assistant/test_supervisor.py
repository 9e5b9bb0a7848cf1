from nanny_ops.control.assistant import supervisor as assistant_supervisor
from tests.unit.control.assistant.site import Site


async def test_recommendations_cite_evidence_and_become_steps_for_an_admin(site: Site) -> None:
    site.record_week()
    site.offer("small", "lxc_shape", 0.02, cpu_cores=1, memory=2)
    site.offer("large", "lxc_shape", 0.08, cpu_cores=4, memory=8)
    state = await site.ask("How can I save money?")
    assert [(item.id, item.evidence) for item in state.results.optimization.recommendations] == [("R1", ["E3"])]
    assert [(step.kind, step.requires_approval) for step in state.results.actions.steps] == [("proxmox_config", False)]
    result = assistant_supervisor.completed_result(state)
    assert result["recommendations"][0]["cost_change"] == "-75%"
    assert result["supply_config"] == {"101": {"id": 1, "name": "small"}}


async def test_a_run_out_of_time_ends_with_a_partial_report(known: Site) -> None:
    report = (await known.ask("do we have quorum?", seconds=assistant_supervisor.TIME_LIMIT)).results.report
    assert (report.partial, report.markdown) == (True, "This answer is incomplete. The time limit was reached.")
