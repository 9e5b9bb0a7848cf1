"""The causes of false alarms and of false calm; that of a cut download is in test_refresh.py."""

from datetime import timedelta
from itertools import pairwise

import pytest

from nanny_ops.control.advisories import fixes
from nanny_ops.control.advisories import version as package_version
from nanny_ops.control.fleet.store import package_set_store
from tests.fakes import advisory_feeds as feeds
from tests.fakes.advisory_feeds import fixed, unfixed
from tests.unit.control.advisories.site import A, B, C, CveSite, D, E, package


def image(release: str, version: str, origin: str = "Debian") -> object:
    return package(f"linux-image-{release}", version, f"linux-signed-amd64 {version.replace('-', '+')}", origin)


KERNELS = {"linux": {A: fixed("6.1.76-1"), B: fixed("6.1.90-1"), C: fixed("6.1.50-1")}}
META = package("linux-image-amd64", "6.1.76-1", "linux-signed-amd64 6.1.76+1")


def test_packages_are_matched_by_the_name_and_version_of_their_source(site: CveSite) -> None:
    holes = {"lvm2": {A: fixed("2.03.16-3")}, "bash": {B: fixed("5.2.15-2+b1")}, "dmsetup": {C: fixed("9:1")}}
    site.load("debian", feeds.debian(holes))
    site.check(
        "g100", package("dmsetup", "2:1.02.185-2", "lvm2 2.03.16-2"), package("bash", "5.2.15-2+b8", "bash 5.2.15-2")
    )
    assert site.states("g100") == {A: "fix_available", B: "fix_available"}


def test_almalinux_names_binary_packages_and_rocky_source_packages(site: CveSite) -> None:
    site.load("almalinux", feeds.osv((A, "Important: openssl update", {"openssl-libs": "1:3.0.7-25.el9"})))
    site.load("rocky", feeds.osv((B, "Critical: x", {"openssl": "1:3.0.7-25.el9"}), ecosystem="Rocky Linux:9"))
    site.check("g100", package("openssl-libs", "1:3.0.7-24.el9", "openssl", "AlmaLinux"), system="almalinux 9.4")
    site.check("g101", package("openssl-libs", "1:3.0.7-24.el9", "openssl", "Rocky"), system="rocky 9.4")
    found = [(one.cve, one.package, one.severity) for name in ("g100", "g101") for one in site.of(name)[1]]
    assert found == [(A, "openssl", "high"), (B, "openssl", "critical")]


def test_only_the_advisories_of_the_own_release_count(site: CveSite) -> None:
    site.load(
        "debian", feeds.debian({"curl": {A: {"bookworm": fixed("7.88.1-10+deb12u5"), "trixie": fixed("8.6.0-1")}}})
    )
    site.check("g100", package("curl", "7.88.1-10+deb12u5"))
    site.check("g101", package("curl", "8.5.0-1"), system="debian 13")
    assert [site.shown(A)[name].state for name in ("g100", "g101")] == ["not_affected", "fix_available"]


def test_debian_tracker_special_statuses_map_to_states(site: CveSite) -> None:
    holes = {
        A: fixed("0"),
        B: unfixed(status="undetermined"),
        C: fixed("2-1", "unimportant"),
        D: unfixed(nodsa="Minor"),
    }
    site.load("debian", feeds.debian({"tar": holes | {E: fixed("2-1")}}))
    site.check("g100", package("tar", "0~rc1-1"))
    assert site.states("g100") == {B: "unknown", C: "fix_available", D: "no_fix", E: "fix_available"}
    assert [row.cve for row in site.listed()] == list(site.states("g100", everything=False)) == [E]
    assert {row.cve: row.targets for row in site.listed(everything=True)}[D] == {"no_fix": 1}
    assert site.shown(A)["g100"].state == "not_affected"
    assert "point release" in site.shown(D)["g100"].note


def test_alpine_lists_only_fixes_and_zero_means_not_affected(site: CveSite) -> None:
    site.load("alpine-3.23-main", feeds.alpine({"musl": {"0": [A], "1.2.4_git20230717-r5": [f"{B} XSA-1"]}}))
    site.check("g100", package("musl-utils", "1.2.4_git20230717-r4", "musl", "Alpine"), system="alpine 3.23.1")
    assert site.of("g100")[0].why == "The feed alpine-3.23-community has not been fetched or imported."
    site.load("alpine-3.23-community", feeds.alpine({"go": {"1.1-r0": [C]}}, "community"))
    assert [site.shown(name)["g100"].state for name in (A, B, D)] == ["not_affected", "fix_available", "unknown"]


def test_only_the_running_kernel_counts(site: CveSite) -> None:
    site.load("debian", feeds.debian(KERNELS))
    images = (
        image("6.1.0-9-amd64", "6.1.27-1", ""),
        image("6.1.0-17-amd64", "6.1.69-1", ""),
        image("6.1.0-18-amd64", "6.1.76-1"),
    )
    site.check("g200", *images, META, package("linux-libc-dev", "6.1.27-1", "linux"), kernel="6.1.0-17-amd64")
    assert site.states("g200") == {A: "not_running", B: "fix_available"}
    place = (site.history()[0].scope, "qemu:200")
    assert site.database.read_now(lambda tx: fixes.of_target(tx, place)) == [(B, META.name, "6.1.90-1", False, False)]
    assert [site.database.read_now(lambda tx, name=name: fixes.not_running(tx, place, name)) for name in (A, B)] == [
        True,
        False,
    ]


def test_a_kernel_that_was_replaced_under_its_name_is_known_by_its_build(site: CveSite) -> None:
    site.load("debian", feeds.debian(KERNELS))
    build = "#1 SMP PREEMPT_DYNAMIC Debian 6.1.69-1 (2023-12-30)"
    site.check("g200", image("6.1.0-17-amd64", "6.1.76-1"), kernel="6.1.0-17-amd64", kernel_build=build)
    assert site.states("g200") == {A: "not_running", B: "fix_available"}


def test_kernel_cves_are_matched_on_non_debian_distributions(site: CveSite) -> None:
    site.load("almalinux", feeds.osv((A, "Low: x", {"kernel": "5.14.0-400.el9", "kernel-headers": "5.14.0-900.el9"})))
    site.load("alpine-3.23-main", feeds.alpine({"linux-lts": {"6.6.31-r0": [B]}}))
    site.load(
        "ubuntu-24.04",
        feeds.ubuntu({"linux-hwe-6.14": {C: ("6.14.0-20.20", "security")}, "linux": {D: (None, "vulnerable")}}),
    )
    cores = [package("kernel-core", f"5.14.0-{number}.el9", "kernel", "AlmaLinux") for number in (362, 427)]
    site.check("g200", *cores, system="almalinux 9.4", kernel="5.14.0-362.el9.x86_64")
    assert site.states("g200") == {A: "not_running"}
    site.check(
        "g200", package("linux-lts", "6.6.31-r0", origin="Alpine"), system="alpine 3.23.0", kernel="6.6.30-0-lts"
    )
    assert site.states("g200") == {B: "not_running"}
    signed = package("linux-image-6.14.0-15-generic", "6.14.0-15.15", "linux-signed-hwe-6.14", "Ubuntu")
    site.check("g200", signed, system="ubuntu 24.04", kernel="6.14.0-15-generic")
    assert site.states("g200") == {C: "fix_available"}


def test_a_kernel_from_backports_is_not_covered(site: CveSite) -> None:
    site.load("debian", feeds.debian({"linux": {A: unfixed()}}))
    site.check("g200", image("6.7.12+bpo-amd64", "6.7.12-1~bpo12+1", ""), META, kernel="6.7.12+bpo-amd64")
    assert (site.states("g200"), site.shown(A)["g200"].state) == ({}, "not_covered")


def test_a_container_runs_the_kernel_of_its_node(site: CveSite) -> None:
    site.load("debian", feeds.debian(KERNELS))
    site.check(
        "g100",
        image("6.1.0-9-amd64", "6.1.27-1"),
        package("linux-libc-dev", "6.1.27-1", "linux"),
        kernel="6.1.0-9-amd64",
    )
    assert (site.states("g100"), site.shown(B)["g100"].state) == ({}, "unknown")
    site.check("pve1", image("6.1.0-18-amd64", "6.1.76-1"), kernel="6.1.0-18-amd64")
    assert [site.shown(name)["g100"].state for name in (A, B)] == ["not_affected", "fix_available"]
    assert site.shown(B)["g100"].note.startswith("The container runs the kernel of its node pve1.")
    site.check(
        "pve1",
        package("proxmox-kernel-6.8.12-4-pve-signed", "6.8.12-4", "proxmox-kernel-signed-6.8", "Proxmox"),
        kernel="6.8.12-4-pve",
    )
    assert {name: one.state for name, one in site.shown(B).items() if name in {"g100", "pve1"}} == dict.fromkeys(
        ("g100", "pve1"), "unknown"
    )


def test_a_node_answers_only_for_the_kernel_of_its_containers(site: CveSite) -> None:
    site.load("debian", feeds.debian({"linux": {A: fixed("6.1.76-1")}, "bluez": {A: fixed("2-1")}}))
    site.check("g100", package("tar", "1-1"))
    for bluez, state in (("2-1", "not_affected"), ("1-1", "fix_available")):
        site.check("pve1", image("6.1.0-18-amd64", "6.1.76-1"), package("bluez", bluez), kernel="6.1.0-18-amd64")
        assert [site.shown(A)[name].state for name in ("pve1", "g100", "g101")] == [state, "not_affected", "unknown"]


def test_builds_of_others_are_not_covered_and_never_clean(site: CveSite) -> None:
    site.load(
        "debian", feeds.debian({"nginx": {A: fixed("1.22.1-9")}, "qemu": {B: unfixed()}, "tar": {C: fixed("1-1")}})
    )
    site.check("g100", package("nginx", "1.20.0-1~bookworm", origin="nginx"), package("tar", "1-1"))
    site.check("g101", package("pve-qemu-kvm", "9.0.2-4", origin="Proxmox"), package("nginx", "1.0-1", origin=""))
    assert (site.states("g100"), site.of("g100")[0].coverage, site.of("g100")[0].not_covered) == (
        {},
        "partial",
        ["nginx"],
    )
    assert [site.shown(A)["g100"].state, site.shown(A)["g101"].state, site.shown(B)["g101"].state] == [
        "not_covered"
    ] * 3
    assert (site.shown(C)["g100"].state, site.shown(C)["g100"].note) == ("not_affected", "Not covered there: nginx.")
    assert "some packages of 2 hosts and guests" in site.warnings()


def test_a_release_that_leaves_its_feed_is_not_clean(site: CveSite) -> None:
    site.load("debian", feeds.debian({"curl": {A: fixed("2-1")}}))
    site.check("g100", package("curl", "1-1"))
    site.load("debian", feeds.debian({"curl": {A: {"trixie": fixed("2-1")}, B: {"trixie": fixed("2-1")}}}))
    assert (site.states("g100", everything=False), site.shown(B)["g100"].state) == ({A: "unknown"}, "not_covered")
    assert [row.closed_at for row in site.history()] == [None]


def test_a_release_whose_support_has_ended_or_that_has_no_feed_is_not_covered(site: CveSite) -> None:
    site.load("debian", feeds.debian({"curl": {A: fixed("2-1")}}))
    site.check("g100", package("curl", "1-1"))
    site.check("g101", package("curl", "1-1"), system="fedora 44")
    site.load(
        "end-of-life", feeds.ends({"debian": [{"name": "12", "eolFrom": "2026-11-30", "eoesFrom": "2033-06-30"}]})
    )
    assert [site.of(name)[0].coverage for name in ("g100", "g101", "g200")] == ["not_covered", "not_covered", "unknown"]
    assert "ended on 2026-11-30" in site.of("g100")[0].why
    assert site.states("g100") == {A: "fix_available"}
    assert site.of("g101")[0].open is None


def test_stale_feeds_and_checks_are_unknown(site: CveSite) -> None:
    content = feeds.debian({"curl": {A: fixed("2-1")}})
    site.load("debian", content)
    site.check("g100", package("curl", "2-1"))
    assert [site.shown(name)["g100"].state for name in (A, B)] == ["not_affected", "unknown"]
    site.now += timedelta(days=8)
    site.match()
    assert site.shown(A)["g100"].state == "unknown"
    assert "debian is stale: it is from 2026-12-01" in site.warnings()
    site.load("debian", content)
    assert site.shown(A)["g100"].note == "Its packages were last checked on 2026-12-01."
    site.now += timedelta(days=30)
    site.load("debian", content)
    assert "its source has not changed since 2026-12-01" in site.warnings()


def test_a_fix_of_ubuntu_pro_needs_a_subscription(site: CveSite) -> None:
    holes = {
        A: ("1-1ubuntu1+esm1", "esm-apps"),
        B: ("1-1ubuntu1", "security"),
        C: (None, "vulnerable"),
        D: (None, "not-vulnerable"),
    }
    site.load("ubuntu-24.04", feeds.ubuntu({"nodejs": holes}))
    site.check("g100", package("libnode", "1-1", "nodejs", "Ubuntu"), system="ubuntu 24.04")
    assert site.states("g100") == {A: "needs_subscription", B: "fix_available", C: "no_fix"}


def test_rpm_compares_epochs_and_only_the_same_stream(site: CveSite) -> None:
    site.load(
        "almalinux",
        feeds.osv(
            (A, "Low: tar update", {"tar": "2:1.30-1.el9"}),
            (B, "Low: nodejs:18 update", {"nodejs": "1:18.20.2-2.module_el9.4.0+99+a0"}),
            (C, "Low: nodejs:20 update", {"nodejs": "1:20.12.2-2.module_el9.4.0+100+71"}),
            (D, "Low: nodejs update", {"nodejs": "1:16.20.2-8.el9_4"}),
            (E, "Low: gzip update", {"gzip": "1.99-1.el9"}),
        ),
    )
    node = package("nodejs", "1:18.16.1-1.module_el9.2.0+31+cb", origin="AlmaLinux", module="nodejs:18")
    tools = package("tar", "1.34-1.el9", origin="AlmaLinux"), package("gzip", "1:1.12-1.el9", origin="AlmaLinux")
    site.check("g100", node, *tools, system="almalinux 9.4")
    site.check("g101", package("nodejs", "1:16.17.1-1.el9_0", origin="AlmaLinux"), system="almalinux 9.4")
    assert (set(site.states("g100")), set(site.states("g101"))) == ({A, B}, {D})


def test_the_most_urgent_come_first_and_exploited_ones_also_without_a_fix(site: CveSite) -> None:
    site.load(
        "debian",
        feeds.debian({"tar": {A: unfixed(), B: fixed("2-1"), C: fixed("2-1", "high"), D: fixed("2-1"), E: unfixed()}}),
    )
    site.check("g100", package("tar", "1-1"))
    site.load("kev", feeds.kev(A))
    site.load("epss", feeds.epss({B: 0.5, E: 0.9}))
    assert [row.cve for row in site.listed()] == list(site.states("g100", everything=False)) == [A, B, C, D]
    assert ([row.cve for row in site.listed(exploited=True)], site.listed(package="zip")) == ([A], [])
    assert [row.cve for row in site.listed(package="cve-2099")] == [A, B, C, D]
    assert (site.of("g100")[0].open, site.of("g100")[0].exploited) == (4, 1)


def test_equal_sets_are_matched_once(site: CveSite, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("g100", "g101"):
        site.check(name, package("once", "1-1"))
    read, get = [], package_set_store.get
    monkeypatch.setattr(package_set_store, "get", lambda tx, key: read.append(key) or get(tx, key))
    site.load("debian", feeds.debian({"once": {A: fixed("2-1"), B: fixed(f"1-{site.database.sqlite:d}~")}}))
    assert (len(read), {row.cve: row.targets for row in site.listed()}[A]) == (1, {"fix_available": 2})


def test_the_order_of_alpines_versions() -> None:
    rising = ["1.02", "1.2_alpha1", "1.2_rc1-r0", "1.2-r0", "1.2-r9", "1.2-r10", "1.2_git20200101", "1.2_p1", "1.2a"]
    rising += ["1.2.1", "1.10", "2"]
    assert all(package_version.is_older("apk", *pair) for pair in pairwise(rising))
    assert [package_version.is_older("apk", text, "1") for text in ("1.0_x", "4.10-1-r1", "")] == [None] * 3
