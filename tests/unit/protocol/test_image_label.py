"""Versions and links from labels, in the forms that base images and Docker's metadata action give them."""

import pytest

from nanny_ops.protocol import image_label, image_name
from nanny_ops.protocol.application import ImageUpdate


def read(image: str, **labels: object) -> image_label.Release:
    named = {f"org.opencontainers.image.{key.replace('_', '.')}": value for key, value in labels.items()}
    return image_label.read(image_name.parse(image), named)


@pytest.mark.parametrize(
    ("image", "labels", "version"),
    [
        ("ghcr.io/photos/server:release", {"version": "v1.120.2", "title": "photos"}, "v1.120.2"),
        ("mongo", {"version": "24.04", "ref_name": "ubuntu"}, ""),
        ("mongo", {"version": "26.04", "title": "ubuntu"}, ""),
        ("mongo:7", {"version": "22.04"}, ""),
        ("ubuntu", {"version": "24.04", "ref_name": "ubuntu"}, "24.04"),
        ("mariadb:11", {"version": "11.4.2", "ref_name": "ubuntu"}, "11.4.2"),
        ("mariadb", {"version": "11.4.2", "ref_name": "ubuntu"}, "11.4.2"),
        ("team/app", {"version": "41", "name": "fedora"}, ""),
        ("team/app", {"version": "1.27.0-alpine", "title": "docker-nginx-unprivileged"}, ""),
        ("team/app", {"version": "3.12", "base_name": "docker.io/library/python:3.12"}, ""),
        ("team/app", {"version": "main"}, ""),
        ("team/app", {"version": "1" * 65}, ""),
        ("team/app", {"version": "1.0\x1b[2J"}, ""),
        ("team/app", {"version": "<b>1</b>"}, ""),
        ("team/app", {"version": 1}, ""),
    ],
)
def test_only_a_version_of_the_image_itself_is_shown(image: str, labels: dict[str, object], version: str) -> None:
    assert read(image, **labels).version == version


@pytest.mark.parametrize(
    ("source", "link"),
    [
        ("https://github.com/team/app", "https://github.com/team/app/releases"),
        ("https://github.com/team/app.git#abc:docker", "https://github.com/team/app/releases"),
        ("https://github.com/team/app/tree/main/docker", "https://github.com/team/app/releases"),
        ("https://gitlab.com/team/group/app/-/tree/main", "https://gitlab.com/team/group/app/-/releases"),
        ("https://git.example.org/team/app.git", "https://git.example.org/team/app"),
        ("https://github.com/linuxserver/docker-baseimage-alpine", ""),
        ("http://github.com/team/app", ""),
        ("javascript:alert(1)", ""),
        ("https://github.com@example.org/team/app", ""),
        ('https://example.org/"><b>', ""),
        ("https://example.org/a\nb", ""),
        ("https://github.com/team/" + "a" * 200, ""),
    ],
)
def test_a_source_gives_a_plain_https_link_or_none(source: str, link: str) -> None:
    assert read("team/app", source=source).notes_url == link


def test_the_older_names_of_the_labels_are_read_too() -> None:
    labels = {"org.label-schema.version": "2.1", "org.label-schema.vcs-url": "https://codeberg.org/team/app"}
    assert image_label.read(image_name.parse("app"), labels) == ("2.1", "https://codeberg.org/team/app/releases")


@pytest.mark.parametrize(
    ("old", "new", "rolled_back", "words"),
    [
        ("1.2", "1.3", False, "updated from 1.2 to 1.3"),
        ("1.2", "1.3", True, "rolled back from 1.3 to 1.2"),
        ("1.2", "1.2", False, "updated to a new build of 1.2"),
        ("", "1.3", False, "updated to 1.3"),
        ("", "[1](x)", False, "updated to 222222222222"),
    ],
)
def test_an_update_is_told_by_versions_or_else_by_its_digest(old: str, new: str, rolled_back: bool, words: str) -> None:
    digest = f"sha256:{'2' * 64}"
    update = ImageUpdate(project="p", service="s", image="app:latest", digest=digest, old_version=old, version=new)
    assert update.describe(rolled_back=rolled_back) == words
