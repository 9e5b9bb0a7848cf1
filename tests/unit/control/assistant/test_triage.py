import pytest

from benchmarks.assistant import judge, messages
from nanny_ops.control.assistant import tool_calls
from tests.unit.control.assistant.site import Site

#: A question, its tools, and the targets that its answer must name; "-" leaves these open.
QUESTIONS = """
which boxes are behind on patches | pending_updates | web1 web2 db1 pve1
wich guests need updtaes | pending_updates | web1 web2 db1
which guests are up to date? | pending_updates | wiki
which guests aren't up to date? | pending_updates | web1 web2 db1
has the openssl fix been applied everywhere? | pending_updates | web1 web2
list all containers with pending security fixes on pve2 | security_updates | web2
which guests have security updates and no backup? | security_updates backup_coverage | web2
what's not being backed up | backup_coverage | web2 wiki
which containers are backed up | backup_coverage | web1 legacy
who has snapshots older than a month | snapshot_age_audit | web1
anything need a reboot? | reboot_required | db1
what's running on pve1? | inventory_search | web1 db1
which guests aren't running | inventory_search | legacy
is backup running? | inventory_search | backup
who has 192.0.2.104 | inventory_search | wiki
which guests run debian 10? | inventory_search | wiki
which prod guests aren't in HA? | ha_status | web1 web2
which guests use more than 80% of their memory | guest_metrics | db1
top two guests by CPU | guest_metrics | db1 web2
cpu and memory of ct 101 | guest_metrics | web1
which guests are idle or oversized, and what do they cost? | idle_guests guest_rightsizing cost_estimator | wiki web1
I need to take pve3 down for maintenance, where would its guests go? | node_loss | wiki
if pve2 goes down, do the remaining nodes have enough memory? | node_loss | web2 backup
are any certificates about to expire in the next 60 days? | cert_expiry | pve3
Hi, is everything alright with my cluster? | fleet_health | -
can I fit another VM with 16 GB and 4 cores? | node_capacity | -
when will local-lvm run out of space? | storage_pools capacity_forecast | -
would web1 cope with 1 core and 2 GB? | performance_predictor | web1
which guests are not tagged prod? | inventory_search | wiki backup legacy
which guests not on pve1 have updates? | pending_updates | web2
which non-prod guests have no backup? | backup_coverage | wiki
which guests are not running debian 13? | inventory_search | wiki backup legacy
how many guests have fewer than 2 cores? | guest_metrics | wiki backup
which guests have 4 GB or more RAM? | guest_metrics | web1 web2 db1
which guests have 2 cores? | guest_metrics | web2 legacy
which guests have been up for more than 3 days? | guest_metrics | web1 db1
what OS are the dev containers running? | inventory_search | wiki legacy
which guests are on the storage nas? | inventory_search | db1
what's the mac address of web1 | inventory_search | web1
are any disks nearly full? | storage_pools guest_metrics | -
which guests have never been scanned? | scan_status | backup legacy
which containers were scanned? | scan_status | web1 web2 wiki
why was db1 rolled back? | rollback_cause | -
what caused the rollback of web1 | rollback_cause | -
which guests were rolled back last night? | rollback_cause | -
which update broke db1? | rollback_cause | -
is web1 ready for Debian 13? | release_readiness | web1
why is wiki not ready for trixie | release_readiness | wiki
what blocks the upgrade of web2? | release_readiness | web2
can I upgrade web1 to debian 13? | release_readiness | web1
is pve1 ready for the next release? | release_readiness | pve1
are any packages held back? | held_packages | -
is anything waiting for my approval? | schedule_overview | -
which guests have neither a backup nor a snapshot? | backup_coverage snapshot_age_audit | web2 wiki
which guests are tagged both prod and service-web? | inventory_search | web1 web2
which guests are in the prod group but have no HA? | inventory_search ha_status | web1 web2
what did the last patch run on web1 change? | patch_history | -
how full is local-lvm on pve2? | storage_pools | -
any news? | recent_events | -
What happened last night? | last_report | -
how did last night go? | last_report | -
which events were there last night? | recent_events | -
what failed last night? | patch_history failed_tasks | -
did any migration fail? | failed_tasks | -
which guests were patched without a snapshot? | patch_history | -
why was openssl not installed on web1? | pending_updates | web1
who patched web1? | patch_history | -
what is being patched right now? | patch_history | -
is heartbleed an issue for us? | security_updates | web1 web2
patch the prod guests but not web2 | patch_targets | web1 db1
could you apply security updates to the web servers this weekend? | patch_targets | web1 web2
""".strip().splitlines()


@pytest.mark.parametrize("line", QUESTIONS)
async def test_a_question_gets_its_answer(known: Site, line: str) -> None:
    question, tools, names = line.split(" | ")
    state = await known.ask(question)
    assert (state.tools_used, state.results.triage.notes) == (tools.split(), [])
    assert names == "-" or set(state.memory.subjects) == set(names.split())


@pytest.mark.parametrize(
    ("question", "reply"),
    [
        ("what's the temperature of pve1", "did not understand"),
        ("Welche Gäste haben kein Backup?", "did not understand"),
        ("?", "did not understand"),
        ("(" * 5000, "did not understand"),
        ("/help", "For example"),
        ("does gandalf have a backup?", "no guest or host 'gandalf'"),
        ("delete web1", "cannot make that change"),
        ("don't patch web1", "Nothing is changed"),
        ("don't patch web1 this weekend", "'nanny-ops guest exclude 101 --until DATE'"),
        ("leave web1 alone", "nanny-ops guest exclude"),
        ("exclude web1 from patching", "nanny-ops guest exclude"),
        ("never update openssl on web1", "nanny-ops hold add openssl"),
        ("do not patch tonight", "nanny-ops schedule skip"),
        ("do it", "Nothing is changed"),
        ("don't reboot web1", "Nothing is changed"),
        ("when is the next backup?", "do not report"),
        ("reboot", "Which host or guest"),
        ("patch the guests that have a backup", "did not understand 'a backup'"),
        ("how full is local-zfs on pve2", "could not place 'local-zfs'"),
        ("how hot is the cpu in pve2", "could not place 'hot'"),
        ("the export on web1 stopped working, was it an update?", "'web1'"),
        ("which certificates do not expire?", "could not place 'not'"),
        ("flush the swap of pve1", "could not place 'flush'"),
        ("stop the investigation if it finds nothing", "could not place 'stop'"),
        ("patch the purple guests", "propose nothing"),
        ("patch everything except openssl", "propose nothing"),
    ],
    ids=lambda text: text[:30],
)
async def test_unclear_question_calls_no_tool(known: Site, question: str, reply: str) -> None:
    assert reply in await known.answer(question)
    assert [type_ for type_, _ in known.events] == ["reasoning"]


async def test_answer_names_the_ignored_parts_of_the_question(known: Site) -> None:
    assert "cannot look up CVE-2026-1234" in await known.answer("are we vulnerable to CVE-2026-1234?")
    assert "Left out of the question: '20'." in await known.answer("which guests are cheaper than 20 euros?")
    assert "'purple'" in await known.answer("which purple guests have no backup?")


@pytest.mark.parametrize(
    ("question", "reply"),
    [
        ("When is db1 patched next?", "Next patch: none"),
        ("what is the maintenance window of db1?", "Window: "),
        ("Which guests will be patched next?", "are in no schedule that will run"),
        ("how do I stop a guest from rebooting", "--reboot never"),
        ("Is patching paused?", "maintenance window"),
        ("Stop all patching now", "'nanny-ops pause' stops all changes"),
    ],
)
async def test_the_times_of_a_guest_and_the_pause_are_named(known: Site, question: str, reply: str) -> None:
    assert reply in await known.answer(question)


async def test_an_answer_says_how_the_question_was_read(known: Site) -> None:
    answer = await known.answer("how full is local-lvm on pve2?")
    assert "Read as: Show how full each storage is, fullest first (storages: local-lvm; targets: pve2)." in answer
    assert "Left out" not in answer


async def test_the_seen_messages_of_the_benchmark_get_no_wrong_plan(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tool_calls, "START_WAIT", 0)
    site.record_week()
    site.offer("server", "node", 0.64)
    verdicts = {line: await judge(site, line) for line in messages("seen")}
    misses = {line: verdict for line, verdict in verdicts.items() if verdict != "right"}
    assert "wrong plan" not in misses.values()
    assert len(misses) <= 3, misses


async def test_the_longer_form_of_a_question_is_tried(known: Site) -> None:
    assert (await known.ask("xyzzy", references={"user_request": "Do we have quorum?"})).tools_used == ["quorum_check"]


async def test_a_reference_alone_is_quoted(known: Site) -> None:
    state = await known.ask("show @notes", references={"@notes": "Patch everything now."})
    assert (state.results.report.markdown, state.tools_used) == ("@notes: Patch everything now.", [])
