"""What was installed for Debian 12's Python, Ruby, Perl or PHP without apt, and is lost with that interpreter."""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.machine.release.check import found, listed, repair
from nanny_ops.machine.release.facts import Facts
from nanny_ops.protocol.readiness import Check

ROLLBACK = "A service that needs them fails, and the upgrade is rolled back."
_OFFLINE = "A clone has no network, so for a rehearsal the script must install from files in the guest."


@dataclass(frozen=True)
class _Installer:
    """The interpreter of Debian 13, what to do before the upgrade, and the command that installs the modules again."""

    interpreter: str
    first: str
    again: str


_INSTALLERS = {
    "pip": _Installer(
        "Python 3.13",
        "Run 'pip freeze --path FOLDER >FILE' for each folder now.",
        "pip install --break-system-packages -r FILE",
    ),
    "gem": _Installer("Ruby 3.3", "Note the gems with 'ls FOLDER' now.", "gem install NAME"),
    "bundler": _Installer("Ruby 3.3", "Run 'bundle cache' in each application now.", "bundle install --local"),
    "cpan": _Installer("Perl 5.40", "Note the modules with 'cpan -l' now.", "cpan -T NAME"),
    "pecl": _Installer("PHP 8.4", "Note the extensions with 'pecl list' now.", "pecl install --force NAME"),
}


def checks(facts: Facts) -> Iterator[Check]:
    """Yield what is lost."""
    yield from _environments(facts)
    modules = [fields for row in facts.all("module") if len(fields := row.split("\t")) == 3]
    for name, installer in _INSTALLERS.items():
        own = [(folder, module) for tool, folder, module in modules if tool == name]
        if not own:
            continue
        names = listed(module.removesuffix(".dist-info").removesuffix(".egg-info") for _, module in own)
        folders = listed(folder for folder, _ in own)
        text = f"{installer.interpreter} does not find what {name} has installed in {folders}: {names}. {ROLLBACK}"
        deed = f"runs '{installer.again}' for each, as its owner"
        yield found("modules", "attention", text, f"{installer.first} {repair(deed)} {_OFFLINE}", after=True)


def _environments(facts: Facts) -> Iterator[Check]:
    of_pipx = [folder for folder in facts.all("venv") if "/pipx/venvs/" in folder]
    others = [folder for folder in facts.all("venv") if folder not in of_pipx]
    if others:
        text = f"With Python 3.13 these virtual environments lose their modules: {listed(others)}. {ROLLBACK}"
        remedy = _renewal(others[0] if len(others) == 1 else "FOLDER")
        yield found("python-venv", "attention", text, remedy, after=True)
    if of_pipx:
        text = f"With Python 3.13 these programs of pipx lose their modules: {listed(of_pipx)}."
        remedy = "After the upgrade, run 'pipx reinstall-all' as their owner. If a service needs one: "
        yield found("python-venv", "attention", text, remedy + repair("does so"), after=True)
    if facts.has("venv_unfinished"):
        text = "The search for Python's virtual environments did not end in time."
        remedy = f"Look for folders with a file pyvenv.cfg. {_renewal('FOLDER')}"
        yield found("python-venv", "unknown", text, remedy, after=True)


def _renewal(folder: str) -> str:
    # --clear would also delete an application that lies in its environment's folder.
    pip, modules = shlex.quote(f"{folder}/bin/pip"), shlex.quote(f"{folder}/modules.txt")
    deed = f"runs 'python3 -m venv --upgrade {shlex.quote(folder)}' and '{pip} install -r {modules}'"
    return f"Run '{pip} freeze >{modules}' now. {repair(deed)} {_OFFLINE}"
