"""The question of what a node allows, the policy for each answer, and the steps that change a policy."""

import difflib
import re
from collections.abc import Collection, Iterator
from functools import partial
from itertools import count
from pathlib import Path

from nanny_ops.cli.node.join import features, policy_file
from nanny_ops.cli.node.join.step import Step, ask, read, write
from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.protocol.agents.join import ALLOWANCES, Allowance
from nanny_ops.protocol.agents.policy import PolicyFeature
from nanny_ops.protocol.text import text_file, toml_edit

#: Restarts of services, and the removal of our snapshots, are part of a patch run.
_FOR_GUESTS = '"patch", "reboot", "restart", "prune", "investigation"'
RULES: dict[Allowance, str] = {
    "report": 'operations = ["patch", "investigation"]\nmodes = ["dry-run"]',
    "guests": f'operations = [{_FOR_GUESTS}]\nread_only = ["host"]',
    "node": f'operations = [{_FOR_GUESTS}, "drain"]',
}
DEFAULT: Allowance = "guests"
#: The line of the strict form.
STRICT = "own_scripts = []"
#: What ``nanny-agent allow`` and ``withdraw`` add to a policy, which does not make it an edited one.
_OF_FEATURES = re.compile(
    r"(?m)^(images|updaters|rehearsals|bind_snapshots|host_downgrades|own_scripts|folders) = [^#\n]*\n"
    r'|, "release-upgrade"'
)


def policy_text(allowance: Allowance) -> str:
    """Return the policy file for an answer."""
    advice = "Edit this file, or run: nanny-agent join --allow report|guests|node"
    return f"# {ALLOWANCES[allowance]}.\n# {advice}\n{RULES[allowance]}\n"


def written_for(file: Path) -> Allowance | None:
    """Return the answer for which a policy was written; None if there is none, or somebody has edited it."""
    rest = _OF_FEATURES.sub("", read(file))
    return next((name for name in ALLOWANCES if policy_text(name) == rest), None)


def choose() -> Allowance:
    """Ask until the answer is one of the choices. Raises SettingsError without a terminal."""
    numbered = {str(number): name for number, name in enumerate(ALLOWANCES, start=1)}
    answers = numbered | {name: name for name in ALLOWANCES} | {"": DEFAULT}
    choices = "".join(f"  {number}  {ALLOWANCES[name]}\n" for number, name in numbered.items())
    question = f"What does this node allow? Nothing is changed until you start or schedule a task.\n{choices}"
    while (answer := ask(f"{question}Choose 1, 2 or 3 [2]: ", "--allow report, guests or node")) not in answers:
        question = ""
    return answers[answer]


def plan(
    file: Path, allowance: Allowance | None, *, knows_own_scripts: bool = True, rehearsals: bool = False
) -> Iterator[Step]:
    """Yield the steps that write the policy, unless it is there; one that somebody has edited is kept beside it.

    The new policy keeps the ``own_scripts`` of the old one. It always names the key, if the agent knows it, since
    agents before 0.10.0 run any script without it.
    """
    added: list[PolicyFeature] = ["rehearsals"] if rehearsals else []
    if allowance is None or (written_for(file) == allowance and _is_readable(file)):
        yield from plan_features(file, added, allow=True)
        return
    if file.exists() and written_for(file) is None:
        copy = next(path for number in count(1) if not (path := Path(f"{file}.old{number}")).exists())
        yield Step(f"Copy the current policy to {copy}", partial(write, copy, read(file), 0o644))
    text, places = policy_text(allowance), policy_file.load(file).own_scripts if _is_readable(file) else frozenset()
    if knows_own_scripts:
        text = toml_edit.with_value(text, "own_scripts", sorted(places))
    text = features.changed(text, added, allow=True)
    parts = [f"Write the policy {file}: {ALLOWANCES[allowance]}"]
    if knows_own_scripts and not places:
        parts.append("it is strict, so only the scripts that came with the agent run")
    if rehearsals:
        parts.append("it allows rehearsals")
    if lost := _lost_features(file, text):
        parts.append(f"it no longer allows {', '.join(lost)}")
    yield Step("; ".join(parts), partial(policy_file.replace, file, text))


def _is_readable(file: Path) -> bool:
    try:
        policy_file.load(file)
    except SettingsError:
        return False
    return True


def _lost_features(file: Path, text: str) -> list[str]:
    if not (file.exists() and _is_readable(file)):
        return []
    before, after = features.allowed_by(policy_file.load(file)), features.allowed_by(policy_file.parse(text))
    return [*(name for name in before if before[name] and not after[name]), *sorted(policy_file.load(file).folders)]


def plan_features(file: Path, names: Collection[str], *, allow: bool, asks_agent: bool = False) -> Iterator[Step]:
    """Yield the step that allows or withdraws features in a policy, whose other lines stay.

    With ``asks_agent`` the installed agent must accept the result. Raises SettingsError.
    """
    policy_file.load(file)  # a faulty one is refused with its name
    present = _content(file)
    # Without a file a node only reports, whereas an empty one allows all patches.
    before = policy_text("report") if present is None else text_file.decode(present)
    text = features.changed(before, names, allow=allow)
    if text == before:
        return
    policy_file.parse(text)
    if asks_agent and (refusal := policy_file.refusal_by_agent(text)):
        raise SettingsError(f"{refusal}\nUpgrade the installed agent first. Nothing was changed.")

    def save() -> None:
        if _content(file) != present:
            raise MachineError("The file has been changed meanwhile.")
        policy_file.replace(file, text)

    verb = "Allow" if allow else "Withdraw"
    lines = _difference("" if present is None else before, text)
    yield Step(f"{verb} {', '.join(names)} in the policy {file}:{lines}", save)


def _content(file: Path) -> bytes | None:
    return file.read_bytes() if file.exists() else None


def _difference(before: str, after: str) -> str:
    """Return the lines that go and come, each after a line break."""
    compared = difflib.ndiff(before.splitlines(), after.splitlines())
    return "".join(f"\n      {line}" for line in compared if line.startswith(("-", "+")))
