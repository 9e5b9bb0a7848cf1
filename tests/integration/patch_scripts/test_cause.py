"""The cause that each manager tells, read from its own words; those of yum 3 and dnf5 are in their public form."""

from pathlib import Path

import pytest

from nanny_ops.machine.run import run
from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for

RECORDED = Path(__file__).parents[2] / "golden/packages/causes"
#: By manager and case, words that the cause must hold.
CAUSES = {
    "apk-2.14": {
        "403": "Permission denied",
        "404": "No such file",
        "407": "Permission denied",
        "503": "temporary error",
        "certificate": "certificate verify failed",
        "dependencies": "lib-1.0-r0: breaks: web-2.0-r0[lib>=2.0]",
        "dns": "temporary error",
        "package-404": "lib-2.0-r0: package mentioned in index not found",
    },
    "apk-3.0": {
        "403": "HTTP 403: Forbidden",
        "404": "HTTP 404",
        "407": "the proxy requires a login",
        "503": "try again later",
        "certificate": "server certificate not trusted",
        "dependencies": "nosuch (no such package): required by: world[nosuch]; lib-1.0-r0: breaks: web-2.0-r0",
        "dns": "DNS: transient error",
        "package-404": "lib-2.0-r0: HTTP 404: Not Found",
    },
    "dnf-4": {
        "401": "401 for http://127.0.0.1:8000/401/repodata/repomd.xml: the login or subscription is missing",
        "403": "Status code: 403",
        "404": "Status code: 404",
        "407": "the proxy requires a login",
        "503": "Status code: 503",
        "certificate": "certificate signer not trusted",
        "certificate-expired": "certificate has expired.]: check the clock of this machine",
        "disk-full": "needs 5MB more space on the /usr/share/big filesystem",
        "dns": "Could not resolve host: no.such.example",
        "index-unsigned": "GPG signature is not available",
        "package-404": "nanny-tls-1.1-1.noarch.rpm: Status code: 404",
        "package-torn": "nanny-tls-1.1-1.noarch.rpm: Downloading successful, but checksum doesn't match",
        "refused": "Could not connect to server",
        "script-before": "%prein(prey-1.1-1.noarch) scriptlet failed, exit status 3",
        "scripts": "%post(shop-1.1-1.noarch) scriptlet failed",
        "signature": "The keys of its repository have not signed nanny-lib-2.0-1.noarch",
    },
    "dnf5-5.2": {
        "401": "Status code: 401",
        "dependencies": "requires libfoo >= 3, but none of the providers can be installed; nothing provides libbar",
        "scripts": "lua script failed",
    },
    "pacman-7": {
        "403": "returned error: 403",
        "404": "returned error: 404",
        "407": "returned error: 407",
        "503": "returned error: 503",
        "certificate": "self-signed certificate",
        "disk-full": "Partition /usr/share/arch too full",
        "dns": "Could not resolve host",
        "index-unsigned": "lab: missing required signature",
        "package-404": "'nanny-tls-1.1-1-any.pkg.tar.gz' from 127.0.0.1:8000 : The requested URL returned error: 404",
        "package-torn": "nanny-tls-1.1-1-any.pkg.tar.gz is corrupted",
        "read-only": "Partition /usr/share/arch is mounted read only",
        "refused": "Could not connect to server",
        "scripts": "command failed",
    },
    "yum-3.4": {
        "401": "HTTPS Error 401 - Unauthorized",
        "dns": "Could not resolve host",
        "package-404": "HTTP Error 404",
        "scripts": "%post(shop-1.1-1.noarch) scriptlet failed",
    },
    "zypper-1.14": {
        "401": "returned error: 401: the login or subscription is missing",
        "403": "denied (HTTP 403)",
        "404": "Repository type can't be determined (as with HTTP 404)",
        "407": "returned error: 407",
        "503": "temporarily unaccessible (HTTP 502, 503 or 504)",
        "certificate": "self-signed certificate",
        "dns": "Could not resolve host",
        "package-403": "denied (HTTP 403)",
        "package-404": "nanny-tls-1.1-1.noarch.rpm' not found on medium",
        "package-torn": "Digest verification failed for file 'nanny-tls-1.1-1.noarch.rpm'",
        "refused": "Could not connect to server",
        "script-before": "%prein(prey-1.1-1.noarch) scriptlet failed",
        "scripts": "%post(shop-1.1-1.noarch) scriptlet failed",
        "signature": "Signature verification failed [4-Signatures public key is not available]",
    },
}
#: The package scripts that failed: package, which one, and how.
SCRIPTS = {
    "apk-2.14/package-404": ["web-2.0-r0\tpost-upgrade script\terror 3: shop is not configured"],
    "apk-3.0/package-404": ["web-2.0-r0\tpost-upgrade script\terror 3: shop is not configured"],
    "dnf-4/script-before": [
        "prey-1.1-1.noarch\t%prein script\texit status 3: prey says no",
        "trig-1.1-1.noarch\t%preun script\texit status 6",
    ],
    "dnf-4/scripts": [
        "shop-1.1-1.noarch\t%post script\texit status 3: shop is not configured",
        "trans-1.1-1.noarch\t%posttrans script\texit status 4: no trans",
    ],
    "dnf5-5.2/scripts": ["Package-post-fail-0:1.0-1.x86_64\t%post script\t"],
    "pacman-7/scripts": ["nanny-tls\tinstall script\t", "Updating the boot images\thook\t"],
    "yum-3.4/scripts": ["shop-1.1-1.noarch\t%post script\texit status 3: shop is not configured"],
    "zypper-1.14/scripts": [
        "shop-1.1-1.noarch\t%post script\texit status 3: shop is not configured",
        "trans-1.1-1.noarch\t%posttrans script\texit status 4: no trans",
    ],
}


def said(shell: list[str], text: str, *words: str) -> list[str]:
    argv = [*shell, "-c", f'. "$0"; {text}', str(FOLDER / "cause.sh"), *words]
    done = run(argv, timeout=TIME_LIMIT, env={"PATH": path_for(shell), "LC_ALL": "C"}, cwd=RECORDED)
    assert (done.exit_code, done.stderr) == (0, b"")
    return done.stdout.decode().splitlines()


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[-1])
@pytest.mark.parametrize("manager", CAUSES)
def test_cause_extracts_the_root_error_from_recorded_output(manager, shell):
    assert {path.name for path in (RECORDED / manager).iterdir()} == set(CAUSES[manager])
    words = [f"{manager}/{case}" for case in CAUSES[manager]]
    lines = said(shell, 'for file in "$@"; do cause "$file"; done', *words)
    assert len(lines) == len(words)
    wrong = {
        case: line for (case, wanted), line in zip(CAUSES[manager].items(), lines, strict=True) if wanted not in line
    }
    assert not wrong


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[-1])
@pytest.mark.parametrize("case", SCRIPTS)
def test_a_script_that_failed_is_named(case, shell):
    assert said(shell, 'failed_scripts "$@"', case) == SCRIPTS[case]


def test_cause_strips_credentials_from_urls(tmp_path):
    file = tmp_path / "said"
    file.write_text("Error: Status code: 403 for https://me:secret@repo.example.com/x (IP: 192.0.2.7)\n")
    assert said(["dash"], 'cause "$@"', str(file)) == ["Status code: 403 for https://repo.example.com/x"]


def test_unknown_cause_falls_back_to_the_error_lines(tmp_path):
    file = tmp_path / "said"
    file.write_text("Working.\nError: Transaction failed\nerror: the moon is full\n")
    assert said(["dash"], 'cause "$@"', str(file)) == ["the moon is full"]
    file.write_text("Working.\nError: Transaction failed\n")
    assert said(["dash"], 'describe_cause "$@"', str(file)) == [": Transaction failed"]
    file.write_text("Working.\n")
    assert said(["dash"], 'describe_cause "$@"', str(file)) == []


def test_checksum_error_on_a_full_disk_mentions_the_full_disk(tmp_path):
    (tmp_path / "df").write_text("#!/bin/sh\necho Filesystem\necho /dev/v 9999 9999 0 100% /var\n")
    (tmp_path / "df").chmod(0o755)
    (tmp_path / "said").write_text("Error: checksum of repomd.xml is another\n")
    text = f'PATH={tmp_path}:$PATH; describe_cause "$@"'
    (line,) = said(["dash"], text, str(tmp_path / "said"))
    assert line.startswith(": checksum of repomd.xml is another; ")
    assert "/var is full" in line


def test_certificate_error_with_a_reset_clock_mentions_the_clock(tmp_path):
    (tmp_path / "date").write_text('#!/bin/sh\nexec /bin/date --date=@0 "$@"\n')
    (tmp_path / "date").chmod(0o755)
    (tmp_path / "said").write_text("WARNING: updating and opening https://x: TLS: server certificate not trusted\n")
    (line,) = said(["dash"], f'PATH={tmp_path}:$PATH; describe_cause "$@"', str(tmp_path / "said"))
    assert "not trusted; the clock of this machine is set to 1970-01-01" in line


@pytest.mark.parametrize(
    ("output", "wanted"),
    [
        (
            (
                "WARNING: The repository tag for world dependency 'py3-pip@edge' does not exist\n"
                "ERROR: Not committing changes due to missing repository tags. Use --force-broken-world to override.\n"
            ),
            "The repository tag for world dependency 'py3-pip@edge' does not exist",
        ),
        ("WARNING: the moon is full\nERROR: Giving up. Use --force-moon to override.\n", "the moon is full: Giving up"),
        ("Error: Transaction test error:\n  the moon is full\nDone.\n", "Transaction test error: the moon is full"),
        ("error: a hook said\n  one\n  the moon is full\n", "a hook said: one; the moon is full"),
    ],
)
def test_the_cause_is_found_before_and_after_the_error(tmp_path, output, wanted):
    (tmp_path / "said").write_text(output)
    assert said(["dash"], 'cause "$@"', str(tmp_path / "said")) == [wanted]


def test_a_long_line_keeps_the_cause_at_its_end(tmp_path):
    (tmp_path / "said").write_text(f"Curl error (60) for https://a.example/{'x' * 900} [certificate has expired]\n")
    (line,) = said(["dash"], 'cause "$@"', str(tmp_path / "said"))
    assert line.startswith("Curl error (60)")
    assert "[certificate has expired]" in line
