"""Which repositories apt-get update could not refresh and why, from what apt 2.6 said of twenty of them at once."""

import shutil
from pathlib import Path

from tests.support.tree import ROOT
from tests.unit.patch_scripts.apt_parts import call

RECORDED = ROOT / "tests/recorded/apt"
DVD = "Debian GNU/Linux 12.5.0 _Bookworm_ - Official amd64 DVD Binary-1 with firmware 20240210-11:27"
UNTRUSTED = "Certificate verification failed: The certificate is NOT trusted. The certificate issuer is unknown. "
HANDSHAKE = "Could not handshake: Error in the certificate verification"
EXPECTED = {
    f"cdrom://[{DVD}] bookworm": "Please use apt-cdrom to make this CD-ROM recognized by APT. apt-get update cannot be "
    "used to add new CD-ROMs",
    "file:/srv/badpkg ./": "Hash Sum mismatch",
    "file:/srv/badpkg2 ./": "File not found - /srv/badpkg2/./Packages (2: No such file or directory)",
    "file:/srv/badsig ./": "The following signatures were invalid: BADSIG",
    "file:/srv/nothere stable": "File not found - /srv/nothere/dists/stable/main/binary-amd64/Packages "
    "(2: No such file or directory)",
    "file:/srv/portal ./": "it is not signed by a trusted key",
    "file:/srv/unknownkey ./": "The following signatures couldn't be verified because the public key is not available: "
    "NO_PUBKEY",
    "http://127.0.0.1:18203/debian 200": "Clearsigned file isn't valid, got 'NOSPLIT' (does the network require "
    "authentication?)",
    "http://127.0.0.1:18203/debian 401": "401 Unauthorized",
    "http://127.0.0.1:18203/debian 403": "403 Forbidden",
    "http://127.0.0.1:18203/debian 404": "Could not resolve '127.0.0.1'",
    "http://127.0.0.1:18203/debian 407": "407 Proxy Authentication Required",
    "http://127.0.0.1:18203/debian 500": "500 Internal Server Error",
    "http://127.0.0.1:18203/debian 503": "503 Service Unavailable",
    "http://127.0.0.1:9/debian bookworm": "Could not connect to 127.0.0.1:9 (127.0.0.1). - connect "
    "(111: Connection refused)",
    "http://deb.example.invalid/debian bookworm": "Temporary failure resolving 'deb.example.invalid'",
    "https://127.0.0.1:18204/debian 200": f"{UNTRUSTED}The name in the certificate does not match the expected. "
    f"{HANDSHAKE}",
    "https://localhost:18204/debian 200": f"{UNTRUSTED}{HANDSHAKE}",
}
SITE = "http://deb.example.invalid/debian"


def unrefreshed(awk: Path, work: Path) -> dict[str, tuple[str, str]]:
    """Map each repository to the reason and to how the names of its indexes begin."""
    lines = call(awk, ("apt_cause", "apt_index"), "unrefreshed", work)
    found = {}
    for line in lines:
        told, begins, _ = line.split("\t")
        name, _, reason = told.partition(" (")
        found[name] = (reason.removesuffix(")"), begins)
    return found


def test_each_repository_is_named_with_what_it_answered(awk: Path, tmp_path: Path) -> None:
    shutil.copy(RECORDED / "update.txt", tmp_path / "update")
    shutil.copy(RECORDED / "repositories.tsv", tmp_path / "repositories")
    found = unrefreshed(awk, tmp_path)
    assert found.keys() == EXPECTED.keys(), "one whose unknown key does not matter (trusted=yes) is refreshed"
    for name, reason in EXPECTED.items():
        assert found[name][0].startswith(reason), name
    assert found["http://127.0.0.1:18203/debian 401"][1] == "127.0.0.1:18203_debian_dists_401_"
    answered = (tmp_path / "alive").read_text()
    assert "/srv/good/" in answered
    assert "/srv/badpkg/" not in answered


def test_of_suites_that_begin_alike_only_the_one_that_failed_is_named(awk: Path, tmp_path: Path) -> None:
    names = ("stable", "stable-updates", "stable/updates")
    rows = [f"{SITE}/dists/{name}/\tx_dists_{name.replace('/', '_')}_\n" for name in names]
    (tmp_path / "repositories").write_text("".join(rows))
    (tmp_path / "update").write_text(
        f"Hit:1 {SITE} stable InRelease\nErr:2 {SITE} stable/updates InRelease\n  503  Busy [IP: 127.0.0.1 80]\n"
        f"Hit:3 {SITE} stable-updates InRelease\nE: Failed to fetch {SITE}/dists/stable/updates/InRelease  503  Busy\n"
    )
    assert unrefreshed(awk, tmp_path) == {f"{SITE} stable/updates": ("503 Busy", "x_dists_stable_updates_")}


def test_clock_and_release_info_changes_take_priority_as_causes(awk: Path, tmp_path: Path) -> None:
    (tmp_path / "repositories").write_text("".join(f"{SITE}/dists/{one}/\tx_{one}_\n" for one in ("a", "b", "c")))
    changed = f"E: Repository '{SITE} a InRelease' changed its"
    (tmp_path / "update").write_text(
        f"{changed} 'Origin' value from 'Old' to 'New'\n{changed} 'Label' value from '' to 'New'\n"
        f"{changed} default priority for apt_preferences(5) from 500 to 100.\n"
        f"Err:1 {SITE} b InRelease\n  Some words\n"
        f"E: Release file for {SITE}/dists/b/InRelease is not valid yet (invalid for another 5h). Updates for ...\n"
        f"E: Release file for {SITE}/dists/c/InRelease is expired (invalid since 5d). Updates for ...\n"
    )
    found = {name.removeprefix(f"{SITE} "): reason for name, (reason, _) in unrefreshed(awk, tmp_path).items()}
    assert found["a"] == (
        "Origin changed from Old to New, Label changed from nothing to New, default priority from 500 to 100; "
        "to accept that: apt-get update --allow-releaseinfo-change"
    )
    assert "check the clock of this machine" in found["b"]
    assert found["c"].startswith("its index has expired")


def test_a_reason_of_many_long_lines_keeps_its_end(awk: Path, tmp_path: Path) -> None:
    (tmp_path / "repositories").write_text(f"{SITE}/dists/a/\tx_a_\n")
    (tmp_path / "update").write_text(
        f"Err:1 {SITE} a InRelease\n  Sub-process /usr/bin/sqv returned an error code (1): Signing key on {'F' * 400}\n"
        "    because: Policy rejected non-revocation signature\n    because: SHA1 is not considered secure\n"
    )
    reason, _ = unrefreshed(awk, tmp_path)[f"{SITE} a"]
    assert reason.startswith("Sub-process /usr/bin/sqv")
    assert reason.endswith("because: SHA1 is not considered secure")


def test_an_error_counts_unless_its_number_is_fetched_afterwards(awk: Path, tmp_path: Path) -> None:
    recovered = [f"Err:3 {SITE} a/main amd64 Packages", "  404  Not Found"]
    rest = [f"Get:31 {SITE} b/main amd64 Packages [9 B]", f"Get:3 {SITE} a/main amd64 Packages [899 B]"]
    rest += [f"Err:31 {SITE} b/main amd64 Packages", "  Hash Sum mismatch", "Reading package lists..."]
    (tmp_path / "said").write_text("\n".join([*recovered, *rest, ""]))
    assert call(awk, ("apt_index",), 'without_recovered "$work/said"', tmp_path) == rest


def test_missing_translations_of_a_local_repository_are_no_error(awk: Path, tmp_path: Path) -> None:
    said = RECORDED / "update-without-release-3.0"
    assert "Err:" in said.read_text()
    assert "Err:" not in "".join(call(awk, ("apt_index",), f"without_recovered {said}", tmp_path))
