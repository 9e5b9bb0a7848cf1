import json

from nanny_ops.control.store.output import Outputs
from tests.unit.control.assistant.site import Site


def test_json_lines_keep_their_level_and_times(known: Site) -> None:
    lines = [json.dumps({"timestamp": f"t{n}", "level": "WARNING", "message": f"job {n} failed"}) for n in (1, 2, 3)]
    [row] = known.call("log_analyzer", text="\ufeff" + "\r\n".join(lines)).rows
    assert row == {
        "template": "job {N} failed",
        "severity": "warning",
        "count": 3,
        "first_seen": "t1",
        "last_seen": "t3",
    }


def test_secrets_and_odd_lines_are_harmless(known: Site) -> None:
    found = known.call("log_analyzer", text="password=swordfish\n" + '{"a":' * 5000 + '\n{"message": "\\ud800\\u0000"}')
    assert found.figures["lines"] == 3
    assert b"swordfish" not in json.dumps(found.rows, ensure_ascii=False).encode()


def test_the_output_of_an_order_is_read(site: Site) -> None:
    Outputs(site.settings.data_dir).append("scan-web1", "stderr", 0, b"E: Unable to fetch 3 archives\n")
    assert site.call("log_analyzer", order_id="scan-web1").figures["errors"] == 1
