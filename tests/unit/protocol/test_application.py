"""The plan of an order decides for each service whether it is updated, and to which digest."""

from dataclasses import asdict, replace

import pytest

from nanny_ops.protocol.application import Applications, ImageDigest, ImagePlan, OutsideData, Project, Service
from nanny_ops.protocol.patch_report import PatchReport, restored

pytestmark = pytest.mark.safeguard

OLD, NEW = "sha256:" + "1" * 64, "sha256:" + "2" * 64
WEB = Service(name="web", image="nginx:latest", digests=[OLD])
SHOP = Project(name="shop", services=[WEB])
ON_NFS = replace(SHOP, outside=[OutsideData(path="/srv/data", kind="nfs4")])
GIVEN = [ImageDigest(image="nginx:latest", digest=NEW)]


@pytest.mark.parametrize(
    ("plan", "project", "service", "expected"),
    [
        (ImagePlan(), SHOP, WEB, ("", "")),
        (ImagePlan(digests=GIVEN, others="untested"), SHOP, WEB, ("", NEW)),
        (ImagePlan(digests=GIVEN), SHOP, replace(WEB, digests=[NEW]), ("current", NEW)),
        (ImagePlan(digests=GIVEN, suspects=GIVEN), SHOP, WEB, ("suspect", NEW)),
        (ImagePlan(others="untested"), SHOP, WEB, ("untested", "")),
        (ImagePlan(held=["image:nginx"]), SHOP, WEB, ("exception", "")),
        (ImagePlan(), SHOP, replace(WEB, running=False), ("stopped", "")),
        (ImagePlan(), replace(SHOP, why="files_differ"), WEB, ("files_differ", "")),
        (ImagePlan(), ON_NFS, WEB, ("outside_data", "")),
        (ImagePlan(accepted=["shop"]), ON_NFS, WEB, ("", "")),
    ],
)
def test_choose_gives_the_digest_or_the_reason_to_leave(
    plan: ImagePlan, project: Project, service: Service, expected: tuple[str, str]
) -> None:
    assert plan.choose(project, service) == expected


def test_a_stored_report_keeps_its_applications() -> None:
    report = PatchReport(applications=Applications(projects=[ON_NFS]))
    assert restored(asdict(report)) == report


def test_a_service_is_left_for_its_own_label_or_fault() -> None:
    assert ImagePlan().choose(SHOP, replace(WEB, opt_out="label")).why == "label"
    assert ImagePlan().choose(SHOP, replace(WEB, why="pinned")).why == "pinned"


def test_a_digest_and_a_suspect_count_only_for_their_image_and_version() -> None:
    others = [ImageDigest(image="redis:latest", digest=NEW)]
    assert ImagePlan(digests=others, others="untested").choose(SHOP, WEB).why == "untested"
    suspects = [*others, ImageDigest(image="nginx:latest", digest=OLD)]
    assert ImagePlan(digests=GIVEN, suspects=suspects).choose(SHOP, WEB) == ("", NEW)


@pytest.mark.safeguard
@pytest.mark.parametrize(("is_allowed", "why"), [(False, "portainer"), (True, "")])
def test_a_stack_of_portainer_is_updated_only_if_the_order_allows_that(is_allowed: bool, why: str) -> None:
    assert ImagePlan(portainer_stacks=is_allowed).choose(replace(SHOP, in_portainer=True), WEB).why == why
