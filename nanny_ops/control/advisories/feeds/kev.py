"""CISA's catalogue of known exploited vulnerabilities."""

import msgspec

from nanny_ops.control.advisories.feeds.content import Content
from nanny_ops.control.advisories.feeds.feed import MB, Document, Feed


class _Vulnerability(msgspec.Struct):
    name: str = msgspec.field(name="cveID")
    summary: str = msgspec.field(name="shortDescription", default="")
    vendor: str = msgspec.field(name="vendorProject", default="")
    product: str = ""


def _read(document: Document, content: Content) -> None:
    for vuln in document.items("vulnerabilities.item", _Vulnerability):
        package = "linux" if (vuln.vendor.strip(), vuln.product.strip()) == ("Linux", "Kernel") else ""
        content.describe(vuln.name.strip().upper(), package=package, summary=vuln.summary).exploited = True


URL = "https://www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json"
#: CISA's own copy. Its web site refuses the networks of some hosting providers.
COPY = "https://raw.githubusercontent.com/cisagov/kev-data/main/known_exploited_vulnerabilities.json"
FEED = Feed("kev", URL, "kev.json", 10 * MB, _read, other_urls=(COPY,))
