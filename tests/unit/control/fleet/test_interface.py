"""This machine is recognised by its interfaces."""

import os
from pathlib import Path

import pytest

from nanny_ops.control.fleet import interface


def test_only_the_addresses_of_its_own_devices_count(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    found = {"eth0": "BC:24:11:00:00:6E", "lo": "00:00:00:00:00:00", "wg0": "", "tap100i0": "fe:24:11:00:00:01"}
    for name, mac in found.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "address").write_text(f"{mac}\n")
    monkeypatch.setattr(interface, "INTERFACES", tmp_path)
    assert interface.mac_addresses() == ["bc:24:11:00:00:6e"]


def test_a_host_needs_both_its_name_and_its_address() -> None:
    name = os.uname().nodename
    assert not any(interface.is_this_machine(name, ip) for ip in ("", "localhost", "203.0.113.9"))
    assert [interface.is_this_machine(called, "127.0.0.1") for called in (name, f"{name}2")] == [True, False]
