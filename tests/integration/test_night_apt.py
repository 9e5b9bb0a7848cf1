"""The simulated nights' script reports a hindrance or a new package as the real script does with the real apt."""

from random import Random

import pytest

from nanny_ops.lab.images.deb import Deb
from nanny_ops.machine.packages import note
from nanny_ops.machine.targets.script_run import packages_or_none
from tests.fakes import virtual_time
from tests.fakes.night.apt import Apt
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.guest import INTERPRETER, SPLIT_OFF, Run, Trait
from tests.fakes.night.hindrance import CLIENT, NEW_CODEC, OLD_CODEC, RUNTIME, SERVER, TOOL, Hindrance
from tests.fakes.night.scenario import Scenario
from tests.fakes.night.stage import Stage
from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import Root

pytestmark = pytest.mark.lxc

CAREFUL = ["--replacements=install"]
#: The options of one patch after the other.
PATCHES = {
    Hindrance.MISSING_FILE: [CAREFUL, CAREFUL],
    Hindrance.HOOK: [CAREFUL, CAREFUL],
    Hindrance.DEAD_REPOSITORY: [CAREFUL],
    Hindrance.OLDER_SERIES: [
        [f"--versions={RUNTIME}=9", f"--untested={name}", "--if-untested=install"] for name in (TOOL, RUNTIME)
    ],
    Hindrance.REPLACEMENT: [["--replacements=leave"], [*CAREFUL, f"--exclude={CLIENT}"], CAREFUL],
    Hindrance.REMOVAL: [CAREFUL, []],
}


def hinder(root: Root, hindrance: Hindrance) -> None:
    (root.path / "etc/apt/sources.list.d/nanny-demo.list").unlink()
    old, new = [Deb(TOOL, "1"), Deb(RUNTIME, "1")], [Deb(TOOL, "2"), Deb(RUNTIME, "2")]
    if hindrance in (Hindrance.REPLACEMENT, Hindrance.REMOVAL):
        old += [Deb(OLD_CODEC, "1"), Deb(CLIENT, "1"), Deb(SERVER, "1")]
        new.append(Deb(CLIENT, "2"))
    if hindrance is Hindrance.REPLACEMENT:
        new += [Deb(SERVER, "2", depends=NEW_CODEC), Deb(NEW_CODEC, "2", conflicts=OLD_CODEC)]
    elif hindrance is Hindrance.REMOVAL:
        new.append(Deb(SERVER, "2", conflicts=OLD_CODEC))
    install(root, *old)
    publish(root, "vendor", new)
    if hindrance is Hindrance.MISSING_FILE:
        next(root.path.glob(f"srv/vendor/pool/{TOOL}_*")).unlink()
    elif hindrance is Hindrance.HOOK:
        root.write("/etc/apt/apt.conf.d/10refuse", f'DPkg::Pre-Install-Pkgs {{ "! grep {TOOL}_"; }};\n')
    elif hindrance is Hindrance.DEAD_REPOSITORY:
        root.write("/etc/apt/sources.list.d/gone.list", "deb [trusted=yes] file:/srv/gone ./\n")


def essence(code: int | None, stdout: bytes) -> dict[str, object]:
    """Return the parts of a result by which the product decides."""
    notes = note.read(stdout)
    return {
        "end": (code, notes.ended, notes.has_no_network, notes.may_have_changed, bool(notes.not_refreshed)),
        "changes": {one.name: one.action for one in packages_or_none(stdout) or ()},
        "left": {one.name: (one.why, one.needs, one.removes) for one in notes.left},
        "failed": [one.name for one in notes.failed],
        "untested": sorted(notes.untested),
        "warnings": [one.text for one in notes.report().cautions_of("replacement_left")],
    }


@pytest.mark.parametrize("root", ["bookworm"], indirect=True)
@pytest.mark.parametrize("hindrance", PATCHES)
def test_the_simulated_script_reports_like_the_real_one(root: Root, hindrance: Hindrance) -> None:
    async def simulate() -> list[dict[str, object]]:
        scenario = Scenario(0, ("wiki",), (RUNTIME, TOOL), offers_services=False, hindrances={"wiki": hindrance})
        guest, results = NightCluster(Stage(Random(0)), scenario).named("wiki"), []
        for options in PATCHES[hindrance]:
            run = Run()
            await Apt(guest, run, b"", options).main()
            results.append(essence(run.code, run.stdout))
        return results

    hinder(root, hindrance)
    for options, simulated in zip(PATCHES[hindrance], virtual_time.play(simulate), strict=True):
        real = root.start(*options)
        assert simulated == essence(real.exit_code, real.stdout), options


class SplitOff(Deb):
    """A package that takes over files of the package whose name it begins with."""

    def control(self) -> str:
        whole = self.name.removesuffix(SPLIT_OFF)
        older = f"{whole} (<< {self.version})"
        return f"Source: {whole}\nBreaks: {older}\nReplaces: {older}\n{super().control()}"


def way_back(stdout: bytes) -> list[str]:
    """Return the options that downgrade all that a patch has saved."""
    saved = note.read(stdout).saved.values()
    return [
        f"--downgrade={one.package.name}={one.package.version}={one.package.old_version}={one.sha256}" for one in saved
    ]


@pytest.mark.parametrize("root", ["bookworm"], indirect=True)
@pytest.mark.parametrize("trait", [Trait.SPLITS_PACKAGE, Trait.ADDS_PACKAGE])
def test_the_simulated_script_saves_and_downgrades_an_update_with_a_new_package_like_the_real_one(
    root: Root, trait: Trait
) -> None:
    def summary(code: int | None, stdout: bytes) -> tuple[object, ...]:
        return code, essence(code, stdout)["changes"], sorted(note.read(stdout).saved)

    async def simulate() -> list[tuple[object, ...]]:
        guest = NightCluster(Stage(Random(0)), Scenario(0, ("wiki",), (), traits={"wiki": (trait,)})).named("wiki")
        patch, downgrade = Run(), Run()
        await Apt(guest, patch, b"", options).main()
        await Apt(guest, downgrade, b"", way_back(patch.stdout)).main()
        return [summary(run.code, run.stdout) for run in (patch, downgrade)]

    name, options = "wiki-server", [*CAREFUL, "--save-packages"]
    new = [Deb(name, "2", depends=INTERPRETER), Deb(INTERPRETER, "2")]
    if trait is Trait.SPLITS_PACKAGE:
        part = SplitOff(name + SPLIT_OFF, "2")
        new = [Deb(name, "2", depends=f"{part.name} (= 2)"), part]
    (root.path / "etc/apt/sources.list.d/nanny-demo.list").unlink()
    install(root, Deb(name, "1"))
    publish(root, "vendor", new)
    patch = root.start(*options)
    downgrade = root.start(*way_back(patch.stdout))
    assert virtual_time.play(simulate) == [summary(run.exit_code, run.stdout) for run in (patch, downgrade)]
