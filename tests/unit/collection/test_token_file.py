"""The playbooks find the token file of their installation, and never that of another one."""

import json
from pathlib import Path

import pytest
from ansible.errors import AnsibleError  # type: ignore[import-untyped]
from ansible_collections.nanny.ops.plugins.plugin_utils import token_file


@pytest.fixture(autouse=True)
def controller(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("NANNY_TOKEN_FILE", "NANNY_TOKEN", "NANNY_OPS_TOKEN", "NANNY_URL", "NANNY_OPS_URL"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.chdir(tmp_path)
    for name in ("a", "b"):
        Path(name).mkdir()


def store(inventory: str, url: str, ca: str = "") -> str:
    file = Path(token_file.place(inventory))
    file.parent.mkdir(parents=True)
    file.write_text(json.dumps({"url": url, "token": "secret"}))
    file.with_name("inventory").write_text(f"{Path(inventory).absolute()}\n")
    file.with_name("ca.pem").write_text(f"{ca}\n")
    return str(file)


def test_the_only_installation_is_found_from_any_directory(tmp_path: Path) -> None:
    assert token_file.find([]) == ""
    file = store("a/site.yml", "https://a")
    assert Path(file).is_relative_to(tmp_path / "config/nanny-ops")
    assert token_file.find([]) == token_file.find(["b/nanny.yml"]) == file


def test_an_installation_without_a_token_does_not_get_another_one() -> None:
    store("a/site.yml", "https://a", "CA of a")
    assert token_file.find(["a/test.yml"], is_site=True) == ""
    Path("b/nanny-ops-ca.pem").write_text("CA of b\n")
    assert token_file.find(["b/nanny.yml"]) == ""


def test_the_inventory_the_directory_or_the_url_chooses(monkeypatch: pytest.MonkeyPatch) -> None:
    first, second = store("a/site.yml", "https://a"), store("b/site.yml", "https://b")
    assert token_file.find(["a"]) == token_file.find(["a/nanny.yml"]) == token_file.find([], url="https://a/") == first
    monkeypatch.chdir("b")
    assert (token_file.find([]), token_file.find(["../a/site.yml"], is_site=True)) == (second, first)


@pytest.mark.parametrize(("url", "ca"), [("https://b", "CA of a"), ("https://a", "CA of b")])
def test_an_ambiguous_choice_names_the_installations(url: str, ca: str, monkeypatch: pytest.MonkeyPatch) -> None:
    first = store("a/site.yml", "https://a", "CA of a")
    store("a/test.yml", url, ca)
    for sources in ([], ["a/nanny.yml"]):
        with pytest.raises(AnsibleError, match=r"several installations.*a/site.yml for https://a.*with -i"):
            token_file.find(sources)
    assert token_file.find(["a/site.yml"]) == token_file.find([], named=first) == first
    monkeypatch.setenv("NANNY_TOKEN", "given")
    assert token_file.find([]) == ""


def test_a_damaged_file_does_not_make_another_installation_the_only_one() -> None:
    store("a/site.yml", "https://a")
    Path(store("b/site.yml", "https://b")).write_text("[")
    with pytest.raises(AnsibleError, match="an unknown address"):
        token_file.find([])


def test_a_file_beside_the_inventory_is_used_until_site_replaces_it(tmp_path: Path) -> None:
    store("a/site.yml", "https://a")
    (former := tmp_path / "b/.nanny-ops-token.json").write_text("{}")
    assert token_file.find(["b/nanny.yml"]) == token_file.find(["b"], is_site=True) == str(former)
    assert token_file.former("b/more/hosts", ["b"]) == [str(former)]
    assert store("b/site.yml", "https://b") == token_file.find(["b/nanny.yml"])
