"""The list of packages with their sources, with the real dpkg-query on a private database."""

import pytest

from tests.unit.patch_scripts.dpkg_system import System, notes

pytestmark = [pytest.mark.safeguard, pytest.mark.process]


@pytest.mark.parametrize("source", ["tls", "tls (3)", "tls (1:3.0~rc1+dfsg-1+deb12u1)", "tls   ( 0:2.0-1 )"])
def test_the_version_of_a_source_is_the_one_that_dpkg_reads(system: System, source: str) -> None:
    system.install("libtls", "1:2+b1", f"Source: {source}")
    ours, theirs = system.run("dpkg_packages | cut -f 4,5; dpkg-query -W -f='${source:Package}\\t${source:Version}\\n'")
    assert ours == theirs


@pytest.mark.parametrize("version", ["v1.0", "1 0", "a:1", "1-", "", "../1"])
def test_an_invalid_version_of_a_source_does_not_end_the_list(system: System, version: str) -> None:
    system.install("agent", "1", f"Source: vendor ({version})")
    system.install("web", "2")
    assert system.run("versions_and_sources") == ["agent 1 vendor_1", "web 2 web_2"]
    saved = notes(system.run("printf 'web\\t2\\t3\\n' >plan; save_packages plan"))
    assert ([note["kind"] for note in saved], system.files()) == (["saved"], ["web_2"])


@pytest.mark.parametrize("function", ["dpkg_packages", "package_sources", "versions_and_sources"])
def test_a_list_that_breaks_off_is_a_failure(system: System, function: str) -> None:
    (system.root / "dpkg-query").write_text("#!/bin/sh\nprintf 'web\\t2\\tall\\n'\nexit 2\n")
    (system.root / "dpkg-query").chmod(0o755)
    assert system.run(f"PATH=$work:$PATH; {function} || echo failed") == ["failed"]
