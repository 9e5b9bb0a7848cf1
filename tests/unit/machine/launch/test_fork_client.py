"""The name of the fork server's socket identifies the installation, however its path is spelled."""

import sys

import pytest

import nanny_ops
from nanny_ops.machine.launch import fork_client


def name_for(environment: str, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setattr(sys, "executable", f"{environment}/bin/python")
    monkeypatch.setattr(nanny_ops, "__file__", f"{environment}/lib/nanny_ops/__init__.py")
    return fork_client.socket_name()


def test_socket_name_is_the_same_for_a_path_with_dots(monkeypatch: pytest.MonkeyPatch) -> None:
    assert name_for("/opt/clone/../venv", monkeypatch) == name_for("/opt/venv", monkeypatch)


def test_socket_name_differs_between_installations(monkeypatch: pytest.MonkeyPatch) -> None:
    assert name_for("/opt/other", monkeypatch) != name_for("/opt/venv", monkeypatch)
