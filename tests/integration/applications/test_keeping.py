"""After an update all that ran still runs as it did, also in what no Compose file says; or the project is left."""

import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from nanny_ops.lab.guests.docker_variant import Variant
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult
from tests.integration.applications.patching import REGISTRY, STAYS, Node, compose, order, report, service, whys
from tests.support.docker_lab import DockerGuest, old_and_new
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
UNWATCHED = Plan()
#: Like nginx, it looks its upstream up once, at its start.
PROXY = r"""until address=$(busybox ping -c 1 -W 1 $UPSTREAM | busybox sed -n '1s/.*(\(.*\)).*/\1/p'); [ -n "$address" ]
do sleep 1; done
mkdir -p /www/cgi-bin
printf '#!/bin/sh\necho; wget -T 9 -qO- http://%s/ || echo gone\n' $address >/www/cgi-bin/index.cgi
busybox chmod 755 /www/cgi-bin/index.cgi; exec httpd -f -p 80 -h /www"""


def push(guest: DockerGuest, version: str, *names: str, **config: Any) -> None:
    for name in names:
        guest.registry.push(f"{name}:latest", f"echo {name} {version}; {STAYS}", **config)


def networked(name: str, image: str = "", *more: str) -> str:
    return service(name, image, *more).replace("    network_mode: none\n", "")


def inspect(guest: DockerGuest, name: str) -> dict[str, Any]:
    return dict(json.loads(guest.sh(f"docker container inspect {name}"))[0])


def reasons(result: JobResult) -> dict[str, str]:
    return {item.service: item.reason for item in report(result).images}


@old_and_new
def test_containers_of_other_projects_follow_the_one_whose_namespaces_they_share(
    guest: DockerGuest, node: Node
) -> None:
    push(guest, "1", "vpn", "client")
    lent = service("lent", "client", "volumes_from: [vpn]", "pid: service:vpn")
    guest.up("vpn", compose(service("vpn", "", "container_name: vpn", "ipc: shareable", "volumes: [/state]"), lent))
    client = service("client", "", "network_mode: container:vpn", "ipc: container:vpn", "depends_on: [db]")
    guest.up("a", compose(client, service("db", "client")))
    guest.up("b", compose(service("last", "client", "pid: container:a-client-1")))
    guest.sh(f"docker create --name idle --network container:vpn {REGISTRY}/client; docker exec vpn touch /state/kept")
    before = node.containers()
    push(guest, "2", "vpn", "client")
    guest.sh(f"docker tag {REGISTRY}/client client:old; docker pull {REGISTRY}/client")
    result = node.patch(held=["image:*/client"])
    assert (result.outcome, whys(result)["vpn"]) == ("ok", ""), result.reason
    assert report(result).watch.result == "healthy"
    after = node.containers()
    assert {name for name in before if before[name] == after[name]} == {"a-db-1", "idle"}
    assert [node.log(name) for name in ("vpn", "a-client-1", "b-last-1")] == ["vpn 2", "client 1", "client 1"]
    for kind, one, other in (
        ("net", "vpn", "a-client-1"),
        ("pid", "vpn", "vpn-lent-1"),
        ("pid", "a-client-1", "b-last-1"),
    ):
        spaces = guest.sh(f"for it in {one} {other}; do docker exec $it busybox readlink /proc/self/ns/{kind}; done")
        assert len(set(spaces.split())) == 1
    assert guest.sh("docker exec vpn-lent-1 ls /state") == "kept"
    assert inspect(guest, "a-client-1")["Config"]["Labels"]["com.docker.compose.depends_on"].startswith("db:")
    assert "Recreate idle before" in reasons(result)["vpn"]
    assert [
        project.why for project in report(node.patch(plan=UNWATCHED, others="untested")).images if project.reason
    ] == []


@old_and_new
def test_what_cannot_be_kept_is_found_beforehand(guest: DockerGuest, node: Node) -> None:
    names = ("run", "edited", "volume", "secret", "replica")
    push(guest, "1", "client", *names)
    guest.up("run", compose(service("run")))
    guest.sh(f"docker run -d --name by-hand --network container:run-run-1 {REGISTRY}/client")
    guest.up("edited", compose(service("edited")))
    follower = service("client", "", "pid: container:edited-edited-1", "environment: [A=$A]")
    guest.up("follower", compose(follower), "A=1 docker compose up -d")
    volume = compose(service("volume", "", "volumes: ['data:/data']")) + "volumes: {data: {name: 'data-${SITE:-test}'}}"
    guest.up("volume", volume, "SITE=live docker compose up -d")
    secret = compose(service("secret", "", "secrets: [key]")) + "secrets: {key: {environment: KEY}}"
    guest.up("secret", secret, "echo KEY=sample >.env; KEY=s3cret docker compose up -d")
    guest.up(
        "replica", compose(service("replica")), "docker compose up -d --scale replica=2; docker stop replica-replica-2"
    )
    before = node.containers()
    push(guest, "2", *names)
    result = node.patch(plan=UNWATCHED)
    assert (result.outcome, node.containers()) == ("nothing_to_do", before), result.reason
    assert {whys(result)[name] for name in names} <= {"not_kept", "files_differ"}
    said = reasons(result)
    assert said["run"].startswith("by-hand shares the network of run-run-1")
    assert (
        "its project follower is skipped. Compose would recreate follower-client-1 (the variable A)" in said["edited"]
    )
    assert "the mount /data" in said["volume"]
    assert "another file /run/secrets/key" in said["secret"]
    assert "replica-replica-2, which is stopped" in said["replica"]


@old_and_new
def test_the_command_line_the_callers_proxies_and_changes_by_hand_are_kept(guest: DockerGuest, node: Node) -> None:
    push(guest, "1", "app", "other", "worker", Env=["RELEASE=1"], Volumes={"/cache": {}})
    app = networked("app", "", "profiles: [web]", "depends_on: [worker]", "environment: [KEY=$KEY]", "secrets: [key]")
    cpu, gpu = (service(name, "other", f"profiles: [{name}]", "container_name: model") for name in ("cpu", "gpu"))
    text = compose(app, service("worker", "", "profiles: [work]"), cpu, gpu + "    env_file: missing.env\n")
    guest.sh("mkdir -p /opt/shop /opt/anna")
    proxies = {"httpsProxy": "http://anna:pa$$w0rd@proxy.example:3128", "noProxy": "a,b"}
    (guest.root / "opt/anna/config.json").write_text(json.dumps({"proxies": {"default": proxies}}))
    (guest.root / "opt/shop/second.yaml").write_text(compose(service("second", "other")))
    guest.up(
        "shop",
        text + "secrets: {key: {environment: KEY}}",
        """echo KEY=s3cret >live.env; docker compose -p live -f second.yaml up -d; docker network create front
        docker --config /opt/anna compose -p live --env-file live.env --profile web --profile work --profile cpu \
            up -d --scale worker=2
        docker network connect --alias shop front live-app-1; docker update --restart on-failure:3 --cpus 0.5 live-app-1
        docker rename live-second-1 renamed; docker exec live-app-1 touch /cache/kept
        mkdir -p /root/.docker
        echo '{"proxies": {"default": {"httpProxy": "http://root:1"}}}' >/root/.docker/config.json""",
    )
    before = node.containers()
    push(guest, "2", "app", "other", "worker", Env=["RELEASE=2"], Volumes={"/cache": {}})
    try:
        result = node.patch(plan=UNWATCHED)
    finally:
        guest.sh("rm /root/.docker/config.json")
    assert result.outcome == "ok", result.reason
    assert whys(result) == dict.fromkeys(("app", "worker", "cpu", "second"), ""), reasons(result)
    assert {name: node.log(name)[-1] for name in node.containers()} == dict.fromkeys(before, "2")
    now = inspect(guest, "live-app-1")
    variables = dict(text.split("=", 1) for text in now["Config"]["Env"])
    assert variables == {"KEY": "s3cret", "RELEASE": "2"} | {
        name: proxies[key] for key in proxies for name in (f"{key[:-5]}_proxy", f"{key[:-5].upper()}_PROXY")
    }
    assert inspect(guest, "renamed")["Config"]["Env"] == ["RELEASE=2"]
    assert "shop" in now["NetworkSettings"]["Networks"]["front"]["Aliases"]
    assert now["HostConfig"]["RestartPolicy"] == {"Name": "on-failure", "MaximumRetryCount": 3}
    assert (now["HostConfig"]["NanoCpus"], guest.sh("docker exec live-app-1 ls /cache")) == (500_000_000, "kept")
    stored = b"".join(path.read_bytes() for path in node.jobs_dir.rglob("*") if path.is_file())
    assert b"s3cret" not in stored
    assert b"w0rd" not in stored
    assert guest.sh("find /run -maxdepth 1 -name 'nanny-ops-??????'") == ""


def test_a_chain_of_proxies_is_restarted_for_a_new_address_and_no_other_neighbour(
    guest: DockerGuest, node: Node
) -> None:
    def release(version: str) -> None:
        guest.registry.push("app:latest", f"mkdir /www; echo {version} >/www/index.html; exec httpd -f -p 80 -h /www")

    release("1")
    guest.registry.push("proxy:latest", PROXY)
    guest.registry.push("other:latest", "exec httpd -f -p 80")
    web = networked("web", "proxy", "environment: [UPSTREAM=app]", "depends_on: [app]")
    run = "docker run -d --network shop_default --name"
    guest.up(
        "shop",
        compose(
            networked("app"),
            web,
            networked("other"),
            service("side", "other", "network_mode: service:web", "command: [sleep, '9999']"),
        ),
        f"""docker compose up -d other; {run} gap {REGISTRY}/other; docker compose up -d
        {run} outer -p 8080:80 -e UPSTREAM=web {REGISTRY}/proxy; docker rm -f gap""",
    )
    page = "until page=$(curl -fs -m 30 http://127.0.0.1:8080/); do sleep 1; done; echo $page"
    assert guest.sh(page) == "1"
    started = inspect(guest, "shop-other-1")["State"]["StartedAt"]
    release("2")
    result = node.patch()
    assert (result.outcome, report(result).watch.result) == ("ok", "healthy"), result.reason
    assert (guest.sh(page), guest.sh("docker exec shop-side-1 wget -qO- http://127.0.0.1/")) == ("2", "2")
    assert inspect(guest, "shop-other-1")["State"]["StartedAt"] == started
    (step,) = (step for step in report(result).steps if step.name == "images")
    assert step.reason.endswith("shop-web-1, outer, shop-side-1.")


RICH = """services:
  db: {image: REGISTRY/db, network_mode: none, volumes: ['./db:/db']}
  app:
    image: REGISTRY/app
    depends_on: [db]
    env_file: app.env
    environment: [UNSET, 'PRICE=5$$']
    entrypoint: [sh, -c]
    command: ['. /main # $$HOME']
    hostname: shop
    user: '0:0'
    working_dir: /tmp
    labels: {traefik.enable: 'true'}
    ports: ['127.0.0.1:8000:80', '81', '53:53/udp']
    volumes: ['data:/data', './conf/:/conf/:ro', /anonymous, {type: tmpfs, target: /fast}]
    tmpfs: [/run, '/tmp:size=1m']
    networks: {default: {aliases: [www]}, back: {ipv4_address: 192.0.2.9}}
    extra_hosts: ['host.docker.internal:host-gateway']
    dns: 192.0.2.1
    cap_add: [net_admin]
    cap_drop: [MKNOD]
    security_opt: ['no-new-privileges:true']
    devices: ['/dev/null:/dev/other']
    sysctls: {net.ipv4.ip_forward: 1}
    group_add: [44]
    shm_size: 128m
    stop_grace_period: 1m30s
    restart: always
    logging: {options: {max-size: 1m}}
    healthcheck: {test: ls, interval: 1h, timeout: 1500ms, retries: 2}
    secrets: [key]
    configs: [{source: text, target: /text}]
volumes: {data: {}}
networks: {back: {ipam: {config: [{subnet: 192.0.2.0/24}]}}}
secrets: {key: {file: ./app.env}}
configs: {text: {content: 'a $$b'}}
""".replace("REGISTRY", REGISTRY)


def test_another_version_of_compose_is_no_change_of_the_files_and_an_edit_still_is(
    guest: DockerGuest, node: Node
) -> None:
    push(guest, "1", "app", "db", "edited", Env=["UNSET=image", "OWN=1"], Volumes={"/cache": {}})
    guest.up("shop", RICH, "echo ZONE=Berlin >app.env; docker compose up -d")
    edited = compose(service("edited", "", "volumes: ['./a:/a']", "environment: [A=1]"))
    guest.up("blog", edited, "docker compose up -d; sed -i s/A=1/A=2/ compose.yaml")
    guest.use(Variant(has_current_compose=True))
    assert "shop-db-1" in guest.sh("cd /opt/shop; docker compose --dry-run up --no-start 2>&1 | grep Recreate")
    before = node.containers()
    push(guest, "2", "app", "edited", Env=["UNSET=image", "OWN=2"], Volumes={"/cache": {}})
    result = node.patch(plan=UNWATCHED)
    assert whys(result) == {"app": "", "db": "current", "edited": "files_differ"}, reasons(result)
    assert "blog-edited-1 (the variable A)" in reasons(result)["edited"]
    assert [name for name, state in node.containers().items() if state != before[name]] == ["shop-app-1"]
    push(guest, "3", "app", Env=["UNSET=image"])
    assert whys(node.patch(plan=UNWATCHED))["app"] == ""


def test_damage_of_the_recreation_is_rolled_back_and_no_image_is_suspected(guest: DockerGuest, node: Node) -> None:
    guest.registry.push("app:latest", f'[ "$KEY" = 1 ] && {STAYS}')
    guest.up("shop", compose(service("app", "", "environment: [KEY=$KEY]")), "echo KEY=1 >.env; docker compose up -d")
    before = node.containers()
    guest.registry.push("app:latest", f'[ "$KEY" = 1 ] && {STAYS}0')
    result = node.patch("rm /opt/shop/.env; echo '[]'")
    assert (result.outcome, whys(result), report(result).suspects) == ("rolled_back", {"app": "damaged"}, []), (
        result.reason
    )
    assert "shop-app-1 differs in the variable KEY. No image caused the failure." in result.reason
    assert node.containers() == before


@old_and_new
def test_a_compose_in_the_foreground_goes_on_unless_it_was_told_to_end_with_a_container(
    guest: DockerGuest, node: Node
) -> None:
    push(guest, "1", "calm", "strict")
    for name, option in (("calm", ""), ("strict", "--abort-on-container-exit")):
        unit = f"systemd-run --collect --same-dir --unit {name} -p ExecStopPost='docker compose down'"
        wait = f"until journalctl --all -Iu {name} | grep -q '{name} 1'; do sleep 1; done"
        guest.up(name, compose(service(name)), f"{unit} docker compose up {option}; {wait}")
    push(guest, "2", "calm", "strict")
    try:
        result = node.patch(plan=UNWATCHED)
        assert whys(result) == {"calm": "", "strict": "not_kept"}, reasons(result)
        assert guest.sh("systemctl is-active calm strict").split() == ["active", "active"]
        assert (node.log("calm-calm-1"), node.log("strict-strict-1")) == ("calm 2", "strict 1")
    finally:
        guest.sh("systemctl stop calm strict || :")


def test_other_projects_follow_also_after_a_failure_that_nothing_rolls_back(guest: DockerGuest, node: Node) -> None:
    push(guest, "1", "vpn", "client")
    guest.up("vpn", compose(networked("vpn", "", "container_name: vpn")))
    guest.up("a", compose(service("client", "", "network_mode: container:vpn")))
    guest.sh("docker network create front; docker network connect front vpn")
    push(guest, "2", "vpn")
    result = node.patch("docker network disconnect front vpn >&2; docker network rm front >&2; echo '[]'", UNWATCHED)
    assert (result.outcome, whys(result)["vpn"]) == ("unhealthy", "damaged"), result.reason
    assert "eth0" in guest.sh("docker exec a-client-1 cat /proc/net/dev")


def test_a_cancelled_order_leaves_no_service_down(guest: DockerGuest, node: Node) -> None:
    guest.registry.push("migrate:latest", ":")
    push(guest, "1", "app")
    waits = "depends_on: {migrate: {condition: service_completed_successfully}}"
    migrate = service("migrate", "", "volumes: [./data:/data]", "restart: 'no'")
    guest.up("shop", compose(service("app", "", waits), migrate))
    guest.registry.push("migrate:latest", "touch /data/begun; until [ -e /data/go ]; do sleep 1; done; sleep 5")
    push(guest, "2", "app")
    job, data = order(guest, plan=UNWATCHED), guest.root / "opt/shop/data"
    with ThreadPoolExecutor() as pool:
        running = pool.submit(node.run, job)
        until(lambda: (data / "begun").exists() or running.done())
        (node.jobs_dir / job.job_id / "cancel").touch()
        (data / "go").touch()
        assert whys(running.result()) == {"app": "", "migrate": ""}
    assert node.log("shop-app-1") == "app 2"
