"""The order of a record's fields, and its forms as text."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import msgspec
import pytest

from nanny_ops.protocol import record_text, result_record
from nanny_ops.protocol.result_record import RecordField, ResultRecord
from nanny_ops.protocol.text import local_times

LOSS = "changes made from 2027-01-31 02:03:10 to 02:04:05 UTC were discarded"
ROLLBACK = result_record.of(
    "rolled back",
    action=["check whether db1 received data during that time", "run 'nanny-ops patch db1 --exclude shop'"],
    data_loss=LOSS,
    log="the setting legacy_cart has been removed " * 10,
    installed=None,
    restarted=["", None],
    failure="shop stopped",
    status="healthy",
)


def test_fields_have_a_fixed_order_and_empty_fields_are_omitted():
    assert [one.label for one in ROLLBACK.fields] == ["Status", "Failure", "Log", "Data loss", "Action"]


def test_merged_records_state_each_fact_once_and_keep_the_first_headline():
    other = result_record.of("failed", failure=["Shop stopped.", "port 8080 closed"], note=[LOSS, "a further fact"])
    both = result_record.merged(None, ROLLBACK, other)
    assert both.headline == "rolled back"
    assert both.values("failure") == ["shop stopped", "port 8080 closed"]
    assert (both.values("data_loss"), both.values("note")) == ([LOSS], ["a further fact"])


def test_the_same_package_may_appear_in_two_fields():
    record = result_record.of(downgraded="shop", held="shop")
    assert record_text.labelled(record) == ["Downgraded: shop", "Held: shop"]


def test_replacing_a_field_with_nothing_removes_the_field():
    record = ROLLBACK.replacing("patched", action=None, status="needs repair").only("status", "action")
    assert (record.headline, record_text.labelled(record)) == ("patched", ["Status: needs repair"])


def test_a_field_of_a_later_release_is_kept_after_the_known_fields():
    later = ResultRecord(fields=[RecordField(name="cost", label="Cost", values=["2 minutes"])])
    sent = msgspec.json.decode(msgspec.json.encode(later), type=ResultRecord)
    assert record_text.labelled(sent.adding(action="wait")) == ["Action: wait", "Cost: 2 minutes"]


def test_values_are_aligned_and_a_command_is_never_wrapped():
    assert record_text.lines(ROLLBACK.only("status", "action"), width=50, indent="  ") == [
        "  Status:     healthy",
        "  Action:     check whether db1 received data",
        "              during that time",
        "              run",
        "              'nanny-ops patch db1 --exclude shop'",
    ]


@pytest.mark.parametrize("limit", [80, 130, 200, 400, 1000])
def test_the_short_form_fits_its_limit_and_keeps_the_data_loss(limit):
    lines = record_text.short(ROLLBACK, limit)
    assert len("\n".join(lines)) <= limit
    assert f"Data loss: {LOSS}" in lines
    assert not any(line.startswith("Action") and line.endswith("…") for line in lines)


def test_the_short_form_drops_the_log_before_the_action():
    labels = [line.partition(":")[0] for line in record_text.short(ROLLBACK, 180)]
    assert labels == ["Status", "Failure", "Data loss", "Action"]


@pytest.mark.parametrize(
    ("start", "end", "expected"),
    [
        ("2027-01-31 02:03:10", "2027-01-31 02:04:05", "from 2027-01-31 03:03:10 to 03:04:05 CET"),
        ("2027-01-31 22:59:00", "2027-01-31 23:01:00", "from 2027-01-31 23:59:00 to 2027-02-01 00:01:00 CET"),
        ("2027-01-31 23:59:00", "2027-02-01 00:01:00", "from 2027-02-01 00:59:00 to 01:01:00 CET"),
        ("2027-03-28 00:59:00", "2027-03-28 01:01:00", "from 2027-03-28 01:59:00 CET to 03:01:00 CEST"),
    ],
)
def test_a_period_keeps_its_seconds_in_the_local_time_zone(start, end, expected):
    times = [datetime.fromisoformat(text).replace(tzinfo=UTC) for text in (start, end)]
    record = result_record.of(data_loss=local_times.period(*times))
    shown = record_text.in_zone(record, ZoneInfo("Europe/Berlin"))
    assert shown.values("data_loss") == [expected]


@pytest.mark.parametrize(
    "line",
    [
        "2027-01-31 02:03:10 UTC [812] FATAL: no pg_hba.conf entry",
        "2027-01-31 02:03:10.123 UTC [812] PANIC: could not write",
        '{"time":"2027-01-31T02:03:10Z","level":"error"}',
        "2027-01-31T02:03Z worker died",
    ],
)
def test_a_log_line_in_a_sentence_keeps_its_timestamp(line):
    record = result_record.of(note=f"it fails (since 2027-01-31 02:00 UTC); log: {line}")
    shown = record_text.in_zone(record, ZoneInfo("Europe/Berlin"))
    assert shown.values("note") == [f"it fails (since Sun 31 Jan, 03:00 CET); log: {line}"]


def test_the_log_field_is_never_converted():
    record = result_record.of(log="the licence expired at 2027-01-31 02:00 UTC")
    assert record_text.in_zone(record, ZoneInfo("Europe/Berlin")) == record
