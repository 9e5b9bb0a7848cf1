"""Which of the package managers' recorded failures may pass, so that a patch is worth another try."""

from pathlib import Path

from tests.support.tree import ROOT
from tests.unit.patch_scripts.apt_parts import call

CAUSES = ROOT / "tests/golden/packages/causes"


def test_only_names_connections_and_gateways_are_an_outage(awk: Path, tmp_path: Path) -> None:
    text = f'for file in {CAUSES}/*/*; do if cause "$file" | names_outage; then echo "$file"; fi; done'
    found = call(awk, ("proxy", "cause"), text, tmp_path)
    assert set(found) == {str(path) for path in CAUSES.glob("*/*") if path.name in ("dns", "refused", "503")}


def test_of_apt_s_answers_a_refusal_is_none(awk: Path, tmp_path: Path) -> None:
    outages = [
        "Temporary failure resolving 'deb.example.invalid'",
        "Could not resolve 'deb.example.invalid'",
        "Could not connect to 127.0.0.1:9 (127.0.0.1). - connect (111: Connection refused)",
        "503 Service Unavailable",
    ]
    refusals = ["403 Forbidden", "407 Proxy Authentication Required", "Hash Sum mismatch"]
    (tmp_path / "said").write_text("".join(f"{line}\n" for line in (*outages, *refusals)))
    text = 'while read -r why; do if echo "http://x ./ ($why)" | names_outage; then echo "$why"; fi; done <"$work/said"'
    assert call(awk, ("proxy",), text, tmp_path) == outages
