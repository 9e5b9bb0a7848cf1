"""Made-up feeds in the formats of their publishers."""

import gzip
import io
import json
import lzma
import zipfile
from collections.abc import Mapping
from typing import Any


def fixed(version: str, urgency: str = "not yet assigned") -> dict[str, Any]:
    """Return the state of a release in Debian's tracker that has a fix."""
    return {"status": "resolved", "repositories": {"bookworm": version}, "fixed_version": version, "urgency": urgency}


def unfixed(urgency: str = "not yet assigned", status: str = "open", **more: str) -> dict[str, Any]:
    """Return one that has none."""
    return {"status": status, "repositories": {"bookworm": "1-1"}, "urgency": urgency, **more}


def debian(packages: Mapping[str, Mapping[str, Any]]) -> bytes:
    """Return Debian's tracker; a CVE has the state in bookworm, or states by release."""

    def hole(name: str, state: Any) -> dict[str, Any]:
        releases = {"bookworm": state} if "status" in state else state
        return {"description": f"A made-up hole, {name}.", "scope": "local", "releases": releases}

    return _json(
        {source: {name: hole(name, state) for name, state in holes.items()} for source, holes in packages.items()}
    )


def ubuntu(packages: Mapping[str, Mapping[str, tuple[str | None, str]]], series: str = "noble") -> bytes:
    """Return Ubuntu's data; a CVE has its fixed version and that version's pocket, or None and its status."""
    described = {
        source: {
            "source_versions": {
                version: {"binary_packages": {}, "pocket": word} for version, word in holes.values() if version
            },
            "cves": {
                name: {"source_fixed_version": version, "status": "fixed" if version else word}
                for name, (version, word) in holes.items()
            },
        }
        for source, holes in packages.items()
    }
    issues = {
        name: {"description": "Made up.", "ubuntu_priority": "high"} for holes in packages.values() for name in holes
    }
    return lzma.compress(
        _json({"format": "1", "release": series, "packages": described, "security_issues": {"cves": issues}}), preset=0
    )


def alpine(packages: Mapping[str, Mapping[str, list[str]]], repository: str = "main", release: str = "3.23") -> bytes:
    """Return a secdb; a package has the CVEs by the version that fixes them."""
    listed = [{"pkg": {"name": name, "secfixes": fixes}} for name, fixes in packages.items()]
    return _json({"reponame": repository, "distroversion": f"v{release}", "packages": listed})


def osv(*updates: tuple[str, str, Mapping[str, str]], ecosystem: str = "AlmaLinux:9") -> bytes:
    """Return an archive of OSV; an update has its CVE, its summary and the fixed version of each package."""
    file, key = io.BytesIO(), "related" if ecosystem.startswith("Alma") else "upstream"
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        for number, (name, summary, versions) in enumerate(updates):
            affected = [
                {
                    "package": {"ecosystem": ecosystem, "name": package},
                    "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": version}]}],
                }
                for package, version in versions.items()
            ]
            record = {"id": f"ALSA-2099:{number}", "summary": summary, "affected": affected, key: [name]}
            archive.writestr(f"{record['id']}.json", _json(record))
    return file.getvalue()


def kev(*names: str, vendor: str = "Example", product: str = "Server") -> bytes:
    """Return a catalogue of exploited holes."""
    about = {"shortDescription": "", "vendorProject": vendor, "product": product}
    return _json({"count": len(names), "vulnerabilities": [{"cveID": name, **about} for name in names]})


def epss(scores: Mapping[str, float]) -> bytes:
    """Return a file of EPSS."""
    rows = "".join(f"{name},{score},0.5\n" for name, score in scores.items())
    return gzip.compress(f"#model_version:v2099.01.01\ncve,epss,percentile\n{rows}".encode(), 1, mtime=0)


def ends(products: Mapping[str, list[dict[str, Any]]]) -> bytes:
    """Return the products of endoflife.date with their releases."""
    return _json({"result": [{"name": name, "releases": releases} for name, releases in products.items()]})


def _json(value: Any) -> bytes:
    return json.dumps(value).encode()
