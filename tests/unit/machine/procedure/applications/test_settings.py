"""A container is compared with its files and with its successor.

recorded/shop.json is the service ``app`` of tests/integration/applications/test_keeping.py: its files as Compose 5.5.1
resolves them, and what Docker 26 says about it before and after an update to an image with other defaults.
"""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec
import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import settings
from nanny_ops.machine.procedure.applications.definition import Config
from nanny_ops.machine.procedure.applications.inspection import Inspected

RECORDED = json.loads((Path(__file__).parent / "recorded/shop.json").read_text())
BEFORE, AFTER = (msgspec.convert(RECORDED[name], Inspected) for name in ("before", "after"))


def files(**edits: Any) -> Config:
    config = Config.parse(json.dumps(RECORDED["config"]))
    config.services["app"] = {
        key: value for key, value in (config.services["app"] | edits).items() if value is not None
    }
    return config


def differences(config: Config, item: Inspected = BEFORE) -> list[str]:
    return [*settings.against_files(item, config, "app"), *settings.unmet(config.services["app"], item)]


def changes(item: Inspected) -> list[str]:
    return settings.changes(settings.fingerprint(BEFORE, "salt"), settings.fingerprint(item, "salt"))


def with_config(item: Inspected, **fields: Any) -> Inspected:
    return replace(item, config=(item.config or {}) | fields)


def test_unchanged_files_are_what_runs_with_either_image() -> None:
    assert (differences(files()), differences(files(), AFTER)) == ([], [])


@pytest.mark.parametrize(
    "key",
    [
        *("cap_add", "cap_drop", "command", "devices", "dns", "entrypoint", "extra_hosts", "group_add", "hostname"),
        *("ports", "security_opt", "sysctls", "tmpfs", "user", "stop_grace_period", "working_dir"),
    ],
)
def test_a_setting_that_the_files_have_lost_is_named(key: str) -> None:
    assert differences(files(**{key: None})) == [key]


@pytest.mark.parametrize(
    ("edit", "named"),
    [
        ({"environment": {"PRICE": "5$", "UNSET": None, "ZONE": ""}}, ["the variable ZONE"]),
        ({"environment": {"PRICE": "5$", "ZONE": "Berlin"}}, ["the variable UNSET"]),
        ({"labels": None}, ["the label traefik.enable"]),
        ({"secrets": None}, ["the mount /run/secrets/key"]),
        (
            {"healthcheck": {"test": ["CMD-SHELL", "ls"], "timeout": "1.5s", "interval": "1h0m0s"}},
            ["healthcheck.retries"],
        ),
        ({"networks": {"back": None, "default": {"aliases": ["www"]}}}, ["the network shop_back"]),
        ({"image": "127.0.0.1:5000/app:2"}, ["image"]),
        ({"image": "127.0.0.1:5000/app:latest"}, []),
        ({"privileged": True}, ["privileged"]),
        ({"shm_size": "1"}, ["shm_size"]),
        ({"logging": {"driver": "local"}}, ["logging"]),
        ({"deploy": {"resources": {"limits": {"memory": "1024"}}}}, ["mem_limit"]),
    ],
)
def test_an_edit_is_named_without_its_value(edit: dict[str, Any], named: list[str]) -> None:
    assert differences(files(**edit)) == named


def test_another_name_of_a_volume_or_network_is_found_though_no_hash_has_it() -> None:
    config = files()
    config.volumes["data"]["name"], config.networks["back"]["name"] = "data-test", "test"
    assert differences(config) == ["the mount /data", "the network test"]


def test_what_an_update_keeps_is_no_difference() -> None:
    assert BEFORE.config is not None
    item = with_config(BEFORE, Env=[*BEFORE.config["Env"], "https_proxy=http://proxy.example"])
    item = replace(item, networks={**(item.networks or {}), "front": {}}, host=item.host | {"Memory": 1 << 30})
    assert differences(files(restart="no"), item) == []


def test_a_new_image_with_other_variables_and_volumes_is_no_change() -> None:
    assert settings.of_container(BEFORE).keys() - settings.of_container(AFTER).keys() == {
        "the variable OWN",
        "the mount /cache",
    }
    assert changes(AFTER) == []


def test_what_a_successor_has_lost_or_gained_is_named() -> None:
    assert changes(with_config(AFTER, Env=["PRICE=5$", "UNSET", "HTTP_PROXY=x"])) == [
        "the variable HTTP_PROXY",
        "the variable ZONE",
    ]
    assert changes(replace(AFTER, networks={})) == ["the network shop_back", "the network shop_default"]
    assert changes(replace(AFTER, host=AFTER.host | {"RestartPolicy": {"Name": "no"}})) == ["restart"]


def test_an_empty_volume_in_place_of_that_of_the_image_is_a_change() -> None:
    mounts = [one | {"Name": "0" * 64} if one["Destination"] == "/cache" else one for one in BEFORE.mounts or ()]
    assert changes(replace(BEFORE, mounts=mounts)) == ["the mount /cache"]


def test_a_setting_of_an_unknown_form_is_an_error() -> None:
    with pytest.raises(MachineError, match="unknown form"):
        differences(files(ports=["80:80"]))


def test_no_value_is_stored_or_shown() -> None:
    assert "Berlin" not in f"{settings.fingerprint(BEFORE, 'salt')} {BEFORE} {files()} {files().definitions()}"


@pytest.mark.parametrize("text", ["", "services:", '{"services": {"app": {"depends_on": 1}}}'])
def test_a_configuration_of_an_unknown_form_is_an_error(text: str) -> None:
    with pytest.raises(MachineError, match="unknown form"):
        Config.parse(text)
