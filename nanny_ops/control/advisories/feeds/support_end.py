"""The ends of support from endoflife.date, which refresh the table in ``fleet.end_of_life``."""

from datetime import date

import msgspec

from nanny_ops.control.advisories.feeds.content import Content
from nanny_ops.control.advisories.feeds.feed import MB, Document, Feed

#: The ids of os-release, by product.
SYSTEMS = {
    "almalinux": "almalinux",
    "alpine-linux": "alpine",
    "centos-stream": "centos",
    "debian": "debian",
    "devuan": "devuan",
    "fedora": "fedora",
    "opensuse": "opensuse-leap",
    "oracle-linux": "ol",
    "proxmox-ve": "proxmox-ve",
    "rhel": "rhel",
    "rocky-linux": "rocky",
    "sles": "sles",
    "ubuntu": "ubuntu",
}
MAX_NAME = 64


class _Release(msgspec.Struct):
    name: str
    #: Includes Debian's free LTS; ``eoesFrom`` is the end of paid support.
    end: date | None = msgspec.field(name="eolFrom", default=None)


class _Product(msgspec.Struct):
    name: str
    releases: list[_Release]


def _read(document: Document, content: Content) -> None:
    for product in document.items("result.item", _Product):
        for release in product.releases if product.name in SYSTEMS else ():
            if release.end and len(release.name) <= MAX_NAME and release.name.isprintable():
                content.ends[SYSTEMS[product.name], release.name] = release.end.isoformat()


FEED = Feed("end-of-life", "https://endoflife.date/api/v1/products/full", "end-of-life.json", 30 * MB, _read)
