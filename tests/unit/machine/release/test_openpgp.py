"""The keys that Debian 13's apt rejects."""

import pytest

from nanny_ops.machine.release import openpgp
from tests.support.signed_repository import Signer

EDDSA, DSA, SHA_256, SHA_224 = 22, 17, 8, 11


@pytest.mark.parametrize(
    ("algorithm", "digest", "is_rejected"), [(EDDSA, SHA_256, False), (EDDSA, SHA_224, True), (DSA, SHA_256, True)]
)
def test_a_key_is_rejected_for_dsa_or_sha_224(algorithm: int, digest: int, is_rejected: bool) -> None:
    binding = bytes([4, 0x13])  # of version 4, for a user ID; nothing is verified, so its algorithms can be exchanged
    keyring = Signer().keyring().replace(binding + bytes([EDDSA, SHA_256]), binding + bytes([algorithm, digest]))
    assert list(openpgp.keys(keyring).values()) == [is_rejected]
