"""The origin of an image on engines that the lab lacks.

The records are stand-ins for Docker 29, after ``imageIdentityFromLabels`` and ``PullIdentity`` in moby's source.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.procedure.applications import docker, origin
from nanny_ops.machine.procedure.applications.docker import Container, Engine, Image
from nanny_ops.machine.procedure.target_query import QueryResult
from nanny_ops.protocol import image_name
from tests.unit.machine.procedure.stage import Play

INDEX, MANIFEST = "sha256:" + "1" * 64, "sha256:" + "2" * 64
ENGINE = Engine(root_dir="/var/lib/docker", driver=[["driver-type", "io.containerd.snapshotter.v1"]])
BUILD = {"Build": [{"Ref": "k3v0x", "CreatedAt": "2026-12-01T10:00:00Z"}]}


def pulled_from(*repositories: str) -> dict[str, Any]:
    return {"Pull": [{"Repository": repository} for repository in repositories]}


@pytest.mark.parametrize(
    ("name", "identity", "is_pulled"),
    [
        ("caddy", pulled_from("docker.io/library/caddy"), True),
        ("caddy:2", pulled_from("docker.io/library/caddy"), True),
        ("caddy", BUILD, False),
        ("mine", pulled_from("docker.io/library/caddy"), False),
        ("git.example:3000/shop/app", BUILD | pulled_from("git.example/shop/old", "git.example/shop/app"), True),
        ("other.example/shop/app", pulled_from("git.example/shop/app"), False),
    ],
    ids=["pulled", "another tag", "built", "renamed", "built and pushed", "of another registry"],
)
def test_the_engines_identity_tells_the_origin_without_a_further_call(
    tmp_path: Path, name: str, identity: dict[str, Any], is_pulled: bool
) -> None:
    line = json.dumps({"id": INDEX, "digests": [f"{name}@{INDEX}"], "identity": identity})
    (image,) = docker.records(QueryResult(code=0, output=line), Image)
    container = Container(id="1", name="/a", image=name, image_id=INDEX, state="running", manifest={"digest": MANIFEST})
    target = Play(tmp_path).target
    target.command = lambda *call: pytest.fail(f"called {call}")  # type: ignore[method-assign]
    found = origin.read(target, ENGINE, {INDEX: image}, [container])[INDEX]
    parsed = image_name.parse(name)
    assert parsed is not None
    assert origin.digests(parsed, image, found) == ([INDEX] if is_pulled else [])
    assert found.manifests == (MANIFEST,)
