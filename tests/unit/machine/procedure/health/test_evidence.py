"""Which evidence explains a failure, and to which packages it leads."""

import subprocess
from functools import partial
from pathlib import Path

import pytest

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure import network_probe, shell, target_query
from nanny_ops.machine.procedure.health import evidence, sample, suspects
from nanny_ops.machine.procedure.health.evidence import Said
from nanny_ops.machine.procedure.health.finding import loss
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.protocol.patch_report import SavedEvidence
from tests.unit.machine.procedure.stage import Play

UPSTREAM = "[error] 7#7: connect() failed (111: Connection refused) while connecting to upstream"
CHANGED = dict.fromkeys(("libc6:amd64", "libfoo2t64", "nginx", "python3-yaml", "python3-six", "shop", "shop-docs"), "2")
CHANGED |= dict.fromkeys(("php-psr-log", "tzdata", "ca-certificates", "libsqlite3-0"), "2")


def said(unit: str, line: str) -> Said:
    return Said(unit, SavedEvidence(subject=unit or "http://shop/", text=line, line=line))


def named(rows: list[str], line: str = "") -> list[tuple[str, str]]:
    return [(one.name, one.why) for one in suspects.rank(rows, CHANGED, said("", line).evidence if line else None)]


def test_the_application_behind_a_failing_page_explains_it_and_not_the_proxy() -> None:
    found = [said("", "502 Bad Gateway"), said("nginx.service", UPSTREAM), said("shop.service", "KeyError: 'cart'")]
    ordered = evidence.in_order(found, ["nginx.service"])
    assert [one.unit for one in ordered] == ["shop.service", "nginx.service", ""]
    assert evidence.trail(ordered, ["nginx.service"], ["shop.service"])[:2] == (["shop.service"], ["nginx.service"])


def test_a_service_that_only_misses_its_database_leads_to_the_database() -> None:
    failing = ["shop.service", "db.service"]
    ordered = evidence.in_order([said("shop.service", "OSError: could not connect to the server")], failing)
    assert evidence.trail(ordered, failing, []) == (["db.service"], ["shop.service"], None)


def test_an_error_of_another_service_does_not_explain_a_failure_that_has_no_tie_to_it() -> None:
    assert evidence.in_order([said("mail.service", "fatal: no such user")], ["shop.service"]) == []


def test_suspects_are_changed_packages_with_the_strongest_reason_first() -> None:
    rows = ["library libc6", "unit shop", "library shop", "unit redis"]
    assert named(rows) == [("shop", "unit"), ("libc6:amd64", "library")]


@pytest.mark.parametrize(
    ("line", "package"),
    [
        ("ModuleNotFoundError: No module named 'yaml.cyaml'", "python3-yaml"),
        ("shop: error while loading shared libraries: libfoo.so.1: cannot open shared object file", "libfoo2t64"),
        (r"PHP Fatal error: Shop::log() must be compatible with Psr\Log\LoggerInterface::log()", "php-psr-log"),
        ("ZoneInfoNotFoundError: 'No time zone found with key US/Eastern'", "tzdata"),
        ("ssl.SSLError: [SSL: CERTIFICATE_VERIFY_FAILED]", "ca-certificates"),
        ("sqlite3.OperationalError: no such column: name", "libsqlite3-0"),
    ],
)
def test_a_missing_module_or_library_names_its_package(line: str, package: str) -> None:
    assert named(["named shop", "unit shop"], line)[:2] == [(package, "named"), ("shop", "unit")]


def test_another_service_is_suspected_before_the_libraries_only_without_an_error() -> None:
    rows = ["program /usr/bin/python3", "library libc6", "neighbour nginx"]
    assert [why for _, why in named(rows)] == ["neighbour", "runtime", "runtime", "library"]
    assert [why for _, why in named(rows, "KeyError: 1")] == ["runtime", "runtime", "library", "neighbour"]


@pytest.mark.parametrize(
    ("body", "text"),
    [
        ("<title>Tom &amp; Co</title><script>var key = 1</script>\n<p>Open</p><a href=", "Tom & Co Open"),
        ("<p>Menu</p>" * 200 + "<b>Fatal error</b>: no password=abc here", "Fatal error: no password=*** here"),
        ("<?php $key = 'abc';", ""),
    ],
)
def test_the_text_of_a_page_has_its_error_and_no_markup_source_or_secret(body: str, text: str) -> None:
    assert network_probe.excerpt(body) == text


OLD_ERROR = "ERROR: no module named cgi\n"


@pytest.mark.parametrize(
    ("rebooted", "afterwards", "quoted"),
    [(True, "listening\n", False), (True, OLD_ERROR, True), (False, "listening\n", True)],
)
def test_an_error_from_before_a_repair_is_quoted_only_if_it_may_still_hold(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, rebooted: bool, afterwards: str, quoted: bool
) -> None:
    log, context = tmp_path / "stock.log", Play(tmp_path).context()

    def logged(text: str) -> Sample:
        with log.open("a") as file:
            file.write(text)
        return Sample(profile_rows=[], rows=[f"log\t{log}\t{log.stat().st_size}"])

    def run(query: Query) -> QueryResult:
        return QueryResult(code=0, output=subprocess.check_output(query.argv, text=True))

    before = logged("started\n")
    monkeypatch.setattr(sample, "parse", lambda _answers: logged(OLD_ERROR))
    evidence.mark_repair(context)
    context.remember(rebooted=rebooted)
    monkeypatch.setattr(target_query, "run_queries", lambda _target, queries: list(map(run, queries)))
    finding = loss(Item("service", "stock.service", "running", unit="stock.service"), "changed", "is slow", "weak", 0)
    (found,) = evidence.of_services(context, before, logged(afterwards), [finding])
    assert ("cgi" in found.evidence.line) == quoted
    assert ("cgi" in found.evidence.text) == quoted


@pytest.mark.parametrize("of_server", ["Failed opening the temp RDB file: Read-only file system", ""])
def test_failed_server_leads_before_the_stack_trace_of_its_client(of_server: str) -> None:
    failing = ["shop.service", "redis.service"]
    rows = ["port tcp/6379 127.0.0.1 redis-server redis.service", "end a"]
    findings = [
        loss(Item("service", "shop.service", "running"), "changed", "logs errors", "weak", 0),
        loss(Item("answer", "Redis", "", unit="redis.service"), "changed", "refuses", "firm", 0),
    ]
    servers = evidence.failed_servers(Sample(profile_rows=rows), findings)
    found = [said("shop.service", "ResponseError: unknown command"), said("redis.service", of_server)]
    ordered = evidence.in_order(found, failing, servers)
    assert evidence.trail(ordered, failing, [], servers).units == ["redis.service"]


def test_failed_server_that_only_misses_its_database_does_not_lead() -> None:
    failing = ["shop.service", "db.service"]
    found = [said("shop.service", "OSError: could not connect to the server"), said("db.service", "FATAL: bad page")]
    ordered = evidence.in_order(found, failing, ["shop.service"])
    assert evidence.trail(ordered, failing, [], ["shop.service"]).units == ["db.service"]


@pytest.mark.parametrize(
    ("text", "runtime"),
    [
        ("Error: The module '/opt/shop/a.node'\nwas compiled against a different Node.js version using", "nodejs"),
        ("its virtual environment /opt/shop has its modules for python3.11", "python3"),
    ],
)
def test_runtime_with_another_abi_is_the_first_suspect(text: str, runtime: str) -> None:
    changed = dict.fromkeys(("shop", "python3-six", "node-gyp", "nodejs", "python3"), "2")
    clue = SavedEvidence(subject="shop.service", text=text, line=text.splitlines()[0])
    assert suspects.rank(["named shop", "unit shop"], changed, clue)[0].name == runtime


@pytest.mark.parametrize(("earlier", "quoted"), [("echo started", True), ("exit 1", False)])
def test_no_error_counts_as_new_if_the_journal_before_the_patch_cannot_be_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, earlier: str, quoted: bool
) -> None:
    journalctl = tmp_path / "journalctl"
    journalctl.write_text(f'#!/bin/sh\ncase "$*" in *--until*) {earlier} ;; *) printf "{OLD_ERROR}" ;; esac\n')
    journalctl.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(shell, "query", partial(shell.query, has_systemd=True))

    def run(query: Query) -> QueryResult:
        return QueryResult(code=0, output=subprocess.check_output(query.argv, text=True))

    monkeypatch.setattr(target_query, "run_queries", lambda _target, queries: list(map(run, queries)))
    finding = loss(Item("service", "stock.service", "running", unit="stock.service"), "changed", "is slow", "weak", 0)
    look = Sample(profile_rows=[])
    (found,) = evidence.of_services(Play(tmp_path).context(), look, look, [finding])
    assert ("cgi" in found.evidence.line, "cgi" in found.evidence.text) == (quoted, True)
