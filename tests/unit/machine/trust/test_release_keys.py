"""Where the host runs no own scripts, a release needs a key that root has named and the control plane lacks."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.agent.order import Refused
from nanny_ops.agent.trust import RELEASE
from nanny_ops.errors import VerbRefused
from nanny_ops.helper.authorizer import Authorizer
from nanny_ops.machine.interface.verbs import KeySignature, SignatureCheck
from nanny_ops.machine.trust import key_trust, release_keys
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.machine.trust.trusted_keys import How
from nanny_ops.protocol.signature import encode, release_message
from tests.fakes.control_plane import NOON
from tests.unit.agent.test_trust import SHA, Bench, Key
from tests.unit.helper.test_authorizer import GOOD, KEYS, make, release_order

STRICT = Policy()
OF_PLANE, OF_OWNER = f"{KEYS[0]} control-plane", f"{KEYS[1]} offline"


def helper(folder: Path, key: str, *trusted: str) -> Authorizer:
    """Return a helper for which each signature is valid, so that only the choice of keys decides."""
    authorizer = make(folder, f'operations = ["update"]\n{key}', [*trusted])
    return replace(authorizer, verify=lambda _verb: SignatureCheck(valid=True))


@pytest.mark.parametrize("key", ["own_scripts = []", 'own_scripts = ["guests"]'])
def test_the_helper_refuses_the_control_planes_release_with_the_way_that_works(tmp_path: Path, key: str) -> None:
    with pytest.raises(VerbRefused, match=r"trusted-keys on the node, and sign with 'nanny-ops release sign'"):
        helper(tmp_path, key, OF_PLANE).authorize_release(release_order())


@pytest.mark.parametrize("key", ['own_scripts = ["guests", "host"]', 'own_scripts = ["host"]'])
def test_the_control_planes_key_counts_where_the_host_runs_own_scripts(tmp_path: Path, key: str) -> None:
    assert helper(tmp_path, key, OF_PLANE).authorize_release(release_order()).signatures[0].public_key == KEYS[0]


def test_the_helper_counts_only_the_owners_signature(tmp_path: Path) -> None:
    authorizer = helper(tmp_path, "own_scripts = []", OF_PLANE, OF_OWNER)
    both = [KeySignature(public_key=key, signature=GOOD) for key in KEYS[:2]]
    assert authorizer.authorize_release(release_order(signatures=both)).signatures == both[1:]
    with pytest.raises(VerbRefused, match="signed by 0 of 1 key"):
        authorizer.authorize_release(release_order(signatures=both[:1]))


@pytest.mark.parametrize("how", ["enrolment", "first-refresh", "endorsement"])
def test_a_key_that_only_the_control_plane_calls_offline_does_not_count(how: How) -> None:
    key = key_trust.pinned(Key("offline").told(), how, NOON)
    assert release_keys.for_releases({key.key_id: key}, STRICT) == {}
    assert release_keys.for_releases({key.key_id: key}, Policy(own_scripts=frozenset({"host"}))) == {key.key_id: key}


def test_the_daemon_refuses_likewise_and_passes_on_the_owners_signature(tmp_path: Path) -> None:
    bench, keys = Bench(tmp_path), [Key("control-plane"), Key("offline")]
    message = release_message("r-1", SHA)
    bench.signatures = [{"key_id": key.name, "signature": encode(key.private.sign(message))} for key in keys]
    bench.policy = STRICT
    bench.enrol(*(key.told() for key in keys))
    with pytest.raises(Refused) as refused:
        bench.check(script_id="r-1", kind=RELEASE)
    assert refused.value.finding.reason == release_keys.NO_KEY
    bench.local = [key_trust.pinned(key.told(), "file", NOON) for key in keys]
    assert [item.public_key for item in bench.check(script_id="r-1", kind=RELEASE)] == [encode(keys[1].raw)]
