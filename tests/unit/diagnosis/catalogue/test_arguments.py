"""Arguments are rewritten so that each program reads them as the catalogue did."""

from nanny_ops.diagnosis.catalogue import parse
from tests.support.steps import NODE


def test_canonical_arguments() -> None:
    for line, canonical in {
        "head -5": "head -n 5",
        "ping localhost": "ping -c 3 localhost",
        "top -bn2": "top -bn2",
        "ps -axe": "ps -axA",
        "ps -fu e": "ps -f --user e",
        "awk 1 /etc/hosts -F /etc/shadow": "awk -F /etc/shadow 1 /etc/hosts",
        "grep --color never x": "grep --color=never x",
        "journalctl -b -1 -n -k": "journalctl -b -1 -n -k",
    }.items():
        assert parse(line, NODE).to_shell() == canonical
