"""What each act of an admin looks like in Proxmox VE, and what it is taken for."""

import random
from dataclasses import replace

import pytest

from nanny_ops.control.guests import signs
from nanny_ops.control.guests.identity import Decision, Identity, Known, decide
from nanny_ops.control.guests.signs import Signs
from nanny_ops.protocol.pve.guest import GuestTasks

pytestmark = pytest.mark.safeguard

DB = Signs(name="db", mac_address="a", since=100)
RENAMED, OTHER_MAC = replace(DB, name="blog"), replace(DB, mac_address="b")
STRANGER = Signs(name="blog", mac_address="b")
NO_TASK, CREATED, RESTORED = GuestTasks(), GuestTasks(created_at=101), GuestTasks(restored_at=101)
IN_PLACE = {"has_vmid": True}
WAS_HERE = {"has_vmid": True, "has_left": True}
BESIDE, GONE = {}, {"has_left": True}
FAR, GONE_FAR = {"is_near": False}, {"is_near": False, "has_left": True}
CONTAINERS = {
    "unchanged": (DB, NO_TASK, IN_PLACE, "same"),
    "its own creation is still listed": (DB, GuestTasks(created_at=100), IN_PLACE, "same"),
    "its last rollback is still listed": (DB, GuestTasks(rolled_back_at=100), IN_PLACE, "same"),
    "renamed": (RENAMED, NO_TASK, IN_PLACE, "same"),
    "renamed, configuration unread": (Signs(name="blog"), NO_TASK, IN_PLACE, "same"),
    "new network device": (OTHER_MAC, NO_TASK, IN_PLACE, "same"),
    "rolled back": (DB, GuestTasks(rolled_back_at=101), IN_PLACE, "set_back"),
    "restored over itself": (DB, RESTORED, IN_PLACE, "set_back"),
    "restored over itself, unique": (OTHER_MAC, RESTORED, IN_PLACE, "set_back"),
    "an unknown backup restored over it": (STRANGER, RESTORED, IN_PLACE, "unclear"),
    "replaced between two polls": (STRANGER, NO_TASK, IN_PLACE, "new"),
    "replaced by a clone of its name": (OTHER_MAC, GuestTasks(destroyed_at=101), IN_PLACE, "unclear"),
    "replaced by a clone of its name and address": (DB, GuestTasks(destroyed_at=101), WAS_HERE, "unclear"),
    "rebuilt with its name": (OTHER_MAC, CREATED, IN_PLACE, "new"),
    "rebuilt with its name and address": (DB, CREATED, IN_PLACE, "unclear"),
    "back": (DB, NO_TASK, WAS_HERE, "set_back"),
    "back, unique": (OTHER_MAC, RESTORED, WAS_HERE, "set_back"),
    "back, unique, seen by an old agent": (OTHER_MAC, NO_TASK, WAS_HERE, "unclear"),
    "only its address is back": (RENAMED, NO_TASK, WAS_HERE, "unclear"),
    "a new guest has its address": (RENAMED, CREATED, WAS_HERE, "new"),
    "a new guest has its VMID": (STRANGER, NO_TASK, WAS_HERE, "new"),
    "restored elsewhere": (DB, NO_TASK, GONE, "set_back"),
    "restored elsewhere, unique": (OTHER_MAC, RESTORED, GONE, "set_back"),
    "restored elsewhere, renamed": (RENAMED, RESTORED, GONE, "set_back"),
    "restored beside it": (DB, NO_TASK, BESIDE, "copy"),
    "restored beside it, unique": (OTHER_MAC, RESTORED, BESIDE, "copy"),
    "cloned": (STRANGER, NO_TASK, BESIDE, "new"),
    "cloned with its name": (OTHER_MAC, NO_TASK, BESIDE, "new"),
    "moved with its node": (DB, NO_TASK, GONE_FAR, "same"),
    "restored in another cluster": (DB, RESTORED, GONE_FAR, "set_back"),
    "a namesake is restored in another cluster": (OTHER_MAC, RESTORED, GONE_FAR, "unclear"),
    "a namesake in another cluster": (OTHER_MAC, NO_TASK, FAR, "new"),
}


@pytest.mark.parametrize("act", CONTAINERS)
def test_container_is_identified_after_each_act(act):
    seen, tasks, place, expected = CONTAINERS[act]
    assert decide(seen, tasks, [Known(id="db", signs=DB, **place)]).identity == expected


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ({"name": "blog", "mac_address": "b"}, "same"),
        ({"mac_address": "b", "uuid": "v"}, "same"),
        ({"mac_address": "b", "uuid": "v", "ctime": 8}, "new"),
        ({"name": "blog", "mac_address": "b", "uuid": "v"}, "new"),
    ],
)
def test_uuid_and_time_of_creation_tell_vms_apart(changed, expected):
    vm = replace(DB, uuid="u", ctime=7)
    assert decide(replace(vm, **changed), NO_TASK, [Known(id="db", signs=vm, **IN_PLACE)]).identity == expected


@pytest.mark.parametrize(
    ("tasks", "place", "expected"),
    [
        (NO_TASK, IN_PLACE, "same"),
        (RESTORED, IN_PLACE, "set_back"),
        (GuestTasks(rolled_back_at=101), IN_PLACE, "set_back"),
        (NO_TASK, GONE, "set_back"),
        (NO_TASK, GONE_FAR, "same"),
        (NO_TASK, BESIDE, "copy"),
        (RESTORED, FAR, "copy"),
    ],
)
def test_equal_uid_outweighs_name_and_address_unless_both_guests_exist(tasks, place, expected):
    known = [Known(id="lookalike", signs=STRANGER, **GONE), Known(id="db", signs=replace(DB, uid="u"), **place)]
    assert decide(replace(STRANGER, uid="u"), tasks, known) == Decision(expected, ("db",))


def test_unique_restore_keeps_its_record_despite_a_new_uid():
    known = Known(id="db", signs=replace(DB, uid="u"), **GONE)
    assert decide(replace(OTHER_MAC, uid="v"), RESTORED, [known]).continued == "db"


def test_guest_that_matches_two_records_equally_joins_neither():
    twins = [Known(id="one", signs=DB, **GONE), Known(id="two", signs=DB)]
    assert decide(DB, RESTORED, twins) == Decision(Identity.UNCLEAR, ("one", "two"))
    assert decide(DB, RESTORED, [replace(twins[0], has_vmid=True), twins[1]]) == Decision(
        Identity.SET_BACK, ("one", "two")
    )


def test_of_two_destroyed_twins_the_later_one_counts_whatever_the_vmid():
    twins = [Known(id="early", signs=DB, gone_at=1, **WAS_HERE), Known(id="late", signs=DB, gone_at=2, **GONE)]
    assert decide(DB, RESTORED, twins) == Decision(Identity.SET_BACK, ("late",))
    assert decide(OTHER_MAC, NO_TASK, twins) == Decision(Identity.UNCLEAR, ("late",))
    assert decide(DB, RESTORED, [twins[0], replace(twins[1], signs=OTHER_MAC)]).continued == "early"


def test_second_test_restore_is_a_copy_of_the_original_as_it_is_now():
    first = Known(id="test", signs=replace(DB, copy_of="db"), gone_at=1, **WAS_HERE)
    assert decide(DB, RESTORED, [first, Known(id="db", signs=DB)]) == Decision(Identity.COPY, ("db",))


def test_unfinished_and_nameless_guests_have_no_signs():
    assert signs.read(104, "db", "", {"lock": "create", "net0": "hwaddr=BC:24:11:00:00:01"}).is_blank
    assert signs.read(104, "CT104", "", {}).is_blank
    assert not signs.read(104, "CT104", "", {"ostype": "debian"}).is_blank


@pytest.mark.parametrize("seed", range(4))
def test_a_record_is_continued_only_on_evidence_and_regardless_of_the_order(seed: int) -> None:
    rng = random.Random(seed)

    def some_signs() -> Signs:
        return Signs(
            **{name: rng.choice(["", "a", "b", "c"]) for name in ("uid", "name", "mac_address", "uuid")}, since=5
        )

    for _ in range(250):
        reported, count = some_signs(), rng.randrange(4)
        in_place = rng.randrange(count + 1)
        known = [
            Known(id=str(number), signs=some_signs(), has_vmid=number == in_place, has_left=rng.random() < 0.5)
            for number in range(count)
        ]
        tasks = GuestTasks(
            **{f"{name}_at": rng.choice([0, 0, 3, 9]) for name in ("created", "restored", "rolled_back")}
        )
        found, reverse = decide(reported, tasks, known), decide(reported, tasks, known[::-1])
        assert (found.identity, found.continued, set(found.others)) == (
            reverse.identity,
            reverse.continued,
            set(reverse.others),
        )
        if found.continued:
            old = known[int(found.continued)]
            agreeing = {
                name
                for name in ("uid", "name", "mac_address", "uuid")
                if getattr(reported, name) == getattr(old.signs, name) != ""
            }
            assert old.has_left or old.has_vmid  # the record of a guest that still exists elsewhere is never taken
            assert agreeing or (old.has_vmid and not old.has_left)
            assert "uid" in agreeing or tasks.created_at <= max(5, tasks.restored_at)
