"""Site rules: the example of the manual, replacing and disabling, and errors."""

import re
from pathlib import Path

import pytest

from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.diagnosis.topics import TOPICS
from nanny_ops.errors import SettingsError
from tests.diagnosis_faults.replay import replay
from tests.support.tree import ROOT

EXAMPLE = re.findall(r"```toml\n(.*?)```", (ROOT / "docs/reference/investigations.md").read_text(), re.DOTALL)[0]
MISTAKES = [
    ("title", "titel", "unknown key 'titel'; the closest is 'title'"),
    ('"disk_space"', '"disk-space"', "the closest is 'disk_space'"),
    ("used =", "usde =", "unknown field 'usde'"),
    ("beats =", "confirmed = { used = 1 }\nbeats =", "needs 'tentative = true'"),
    ("beats =", "confirmed = { usde = 1 }\nbeats =", "unknown field 'usde'"),
    ("beats =", 'about = ["spac"]\nbeats =', "the closest is 'space'"),
    ("0.8", "80", "write 0.8 for 80%"),
    ('">="', '"=>"', "write a comparison"),
    ("{used}", "{used.__class__}", "unknown field"),
    ("{used}", "{used:>999999}", "without a format"),
    ("weight = 7", 'weight = "x"', "for[0].weight"),
    ("weight = 7", "weight = 1", "cannot reach the threshold"),
    ('"disk-full"', '"spool-filling"', "beat each other"),
    ('"disk-full"', '"disk-ful"', "the closest is 'disk-full'"),
    ("[spool-filling]", "", "begin each rule with"),
    ('"disk_space"', "disk_space", "line 3"),
]


def test_a_site_rule_is_applied_however_it_was_saved(tmp_path: Path) -> None:
    for encoding in ("utf-8", "utf-8-sig"):
        (tmp_path / "site.toml").write_text(EXAMPLE, encoding, newline="\r\n")
        assert replay("disk-full", rules=load_rules(tmp_path)).causes == ["spool-filling"]


def test_shipped_rules_can_be_replaced_and_disabled(tmp_path: Path) -> None:
    (tmp_path / "site.toml").write_text(EXAMPLE.replace("spool-filling", "zombies") + "[disk-full]\nenabled = false")
    probes = {item.name: item.probe for item in load_rules(tmp_path)}
    assert probes["zombies"] == "disk_space"
    assert {item.name for item in load_rules()} - set(probes) == {"disk-full"}


def test_mistakes_are_explained(tmp_path: Path) -> None:
    for old, new, message in MISTAKES:
        (tmp_path / "site.toml").write_text(EXAMPLE.replace(old, new))
        with pytest.raises(SettingsError, match=f"{re.escape(str(tmp_path))}.*{re.escape(message)}"):
            load_rules(tmp_path)


def test_problems_of_the_folder_are_explained(tmp_path: Path) -> None:
    with pytest.raises(SettingsError, match="No such file"):
        load_rules(tmp_path / "absent")
    (tmp_path / "b.toml").write_text(EXAMPLE)
    for name, message in (("c.toml", "also in b"), ("a.yaml", "written in TOML")):
        (tmp_path / name).write_text(EXAMPLE)
        with pytest.raises(SettingsError, match=message):
            load_rules(tmp_path)


def test_a_tentative_site_rule_follows_the_topics_of_its_words_and_not_a_complaint(tmp_path: Path) -> None:
    (tmp_path / "site.toml").write_text(EXAMPLE.replace("beats =", 'tentative = true\nwords = ["disk", "down"]\n#'))
    answers = [replay("disk-full", question=text, rules=load_rules(tmp_path)) for text in ("No space", "It is down")]
    assert ["spool-filling" in played.causes for played in answers] == [True, False]


def test_the_manual_lists_the_topics() -> None:
    text = (ROOT / "docs/reference/investigations.md").read_text()
    assert [topic for topic in TOPICS if f"`{topic}`" not in text] == []
