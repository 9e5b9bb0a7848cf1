"""The daemon: wiring, one session per identity, and graceful shutdown."""

import asyncio
import logging
import random
import signal
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

import nanny_ops
from nanny_ops.agent import lock, offline_schedule, relocation, spool
from nanny_ops.agent import static_token as static_tokens
from nanny_ops.agent.backoff import STREAM_CAP, STREAM_FIRST, delay
from nanny_ops.agent.client import ApiClient, Response, make_tls_context
from nanny_ops.agent.collectors import COLLECTORS, Collector
from nanny_ops.agent.context import Context
from nanny_ops.agent.enrollment import PATH as AUTH_PATH
from nanny_ops.agent.enrollment import Tokens, TokenStore
from nanny_ops.agent.first_done import cancel, first_of
from nanny_ops.agent.helper_socket import HelperSocket
from nanny_ops.agent.link import Link
from nanny_ops.agent.machine_client import MachineClient
from nanny_ops.agent.policy_watch import PolicyConsumer, PolicyWatch
from nanny_ops.agent.report_sender import PACE, ReportSender
from nanny_ops.agent.scheduler import Scheduler, Tick, Ticking
from nanny_ops.agent.settings import CREDENTIAL_STORE, Settings, static_token
from nanny_ops.agent.spool import Spool
from nanny_ops.agent.static_token import StaticToken
from nanny_ops.agent.subscription import PROXMOX, StatusFile
from nanny_ops.agent.trial import ProcessInfo, watch
from nanny_ops.agent.trust import Trust
from nanny_ops.agent.watchdog import Heartbeats, feed
from nanny_ops.agent.worker import Worker
from nanny_ops.errors import IdentityRefused, NannyError, SettingsError, SpoolError
from nanny_ops.machine.interface.verbs import DescribeHost, HostFacts, LearnKeys, ProxmoxAccess
from nanny_ops.machine.launch import job_store, pending_clone, pending_start
from nanny_ops.machine.procedure import access
from nanny_ops.machine.proxmox.pmxcfs import CA, PMXCFS, is_local
from nanny_ops.machine.system import allocator, readiness
from nanny_ops.machine.trust import pinned_keys, policy
from nanny_ops.machine.trust.pinned_keys import PinnedKeys
from nanny_ops.machine.trust.trusted_keys import read_local
from nanny_ops.protocol.text.clock import now as utc_now

log = logging.getLogger(__name__)
#: Seconds between checks of the token file while waiting for a new identity.
WATCH = 5.0
#: Seconds until a refused agent asks again, at first and at most; a restore may have brought its identity back.
ASK_FIRST, ASK_CAP = 60.0, 600.0
DAY = 86_400
#: Seconds without a heartbeat after which a loop counts as stuck; exceeds its longest wait including retries.
STALL_TIMEOUT = 900.0
#: Watchdog notifications per watchdog interval.
PINGS_PER_INTERVAL = 4
#: The API of the node the agent runs on.
LOCAL_PVE = "https://127.0.0.1:8006"
#: Reasons why Proxmox VE is not read.
UNREADABLE = (
    f"There is no API token. Write it into {CREDENTIAL_STORE}/nanny-agent.pve-token, or name its file by "
    "NANNY_AGENT_PVE_TOKEN_FILE, and restart the agent."
)
NO_NODE = "This machine is not a Proxmox VE node, and NANNY_AGENT_PVE_URL with a token names no other."
#: Jitter for waits across a fleet; not used for secrets.
_random = random.Random()  # noqa: S311


@dataclass(frozen=True, kw_only=True)
class Dependencies:
    """External dependencies of the daemon; tests replace them."""

    machine: MachineClient
    now: Callable[[], datetime] = utc_now
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep
    random: Callable[[], float] = _random.random
    transport: Any = None
    schedule: Callable[[list[Tick]], Ticking] = Scheduler
    open_spool: Callable[..., Spool] = Spool
    #: Sends a state of :mod:`nanny_ops.machine.system.readiness` to systemd, and the watchdog's interval in seconds.
    notify: Callable[[str], object] = lambda _word: False
    watchdog: float = 0.0
    heartbeats: Heartbeats = field(default_factory=Heartbeats)
    process: ProcessInfo = field(default_factory=ProcessInfo)


def make_client(settings: Settings, dependencies: Dependencies) -> ApiClient:
    """Return an unauthenticated client for the control plane. Raises SettingsError."""
    try:
        context = make_tls_context(settings.ca_file, settings.pin_sha256) if settings.url.startswith("https:") else None
    except OSError as error:  # includes SSLError
        named = f"NANNY_AGENT_CA_FILE (ca_file): {settings.ca_file} cannot be used: {error.strerror or error}"
        raise SettingsError(f"{named}; copy the control plane's /etc/nanny-ops/tls/ca.pem there.") from error
    client = ApiClient(
        settings.url,
        context=context,
        transport=dependencies.transport,
        sleep=dependencies.sleep,
        random=dependencies.random,
        agent=f"nanny-agent/{nanny_ops.__version__}",
    )
    client.address = relocation.read(settings.state_dir, settings.url)
    return client


def make_anonymous_post(client: ApiClient) -> Callable[[object], Awaitable[Response]]:
    """Return a function that sends unauthenticated enrollment requests."""

    async def post(body: object) -> Response:
        return await client.request("POST", AUTH_PATH, body=body, auth=False)

    return post


def make_trust(settings: Settings, dependencies: Dependencies, client: ApiClient, rules: policy.Policy) -> Trust:
    """Return the script verifier, which uses the owner's key file or the pinned keys. Raises SettingsError."""
    helper = HelperSocket(Path(settings.helper_socket)) if settings.helper_socket else None
    return Trust(
        client=client,
        machine=dependencies.machine,
        policy=rules,
        pinned=PinnedKeys(settings.state_dir / pinned_keys.NAME),
        local=read_local(settings.trusted_keys_file),
        now=dependencies.now,
        teach=(lambda keys: helper.do(LearnKeys(keys=keys))) if helper else None,
    )


def proxmox_access(settings: Settings, facts: HostFacts) -> ProxmoxAccess | None:
    """Return the connection settings for Proxmox VE; a node defaults to itself, and a token is required."""
    url = settings.pve_url or (LOCAL_PVE if facts.proxmox else "")
    if not settings.pve_token or not url:
        if facts.proxmox:
            log.warning("event=proxmox_unread reason=%r", UNREADABLE)
        return None
    own_ca = "" if settings.pve_fingerprint or not (facts.proxmox and is_local(url)) else settings.pmxcfs_root / CA
    reads_files = facts.proxmox and not settings.pve_url
    if settings.pmxcfs_root != PMXCFS and is_local(url):  # a local address alone may be a tunnel to another cluster
        reads_files = True
    return ProxmoxAccess(
        url=url,
        token=settings.pve_token,
        ca_file=settings.pve_ca_file or str(own_ca),
        fingerprint=settings.pve_fingerprint,
        pmxcfs_root=str(settings.pmxcfs_root) if reads_files else "",
    )


def _store_proxmox_access(settings: Settings, facts: HostFacts) -> None:
    """Store the Proxmox VE credentials for jobs that this process starts; the helper uses its own settings."""
    if settings.helper_socket:
        return
    pve = proxmox_access(settings, facts) if settings.pve_token else None
    try:
        access.write(settings.state_dir / job_store.FOLDER, access.JobAccess(access=pve) if pve else None)
    except OSError as error:
        log.error("event=job_access_unwritten reason=%r", str(error))


async def _start_pending_guests(settings: Settings) -> None:
    """Start guests that orders left stopped, and remove their clones; the helper does this for its own orders."""
    if settings.helper_socket:
        return
    folder = pending_start.folder_of(settings.state_dir / job_store.FOLDER)
    if problem := await asyncio.to_thread(pending_start.resume, folder):
        log.error("event=guests_left_stopped reason=%r", problem)
    if problem := await asyncio.to_thread(pending_clone.resume, folder.with_name(pending_clone.FOLDER)):
        log.error("event=clones_left reason=%r", problem)


async def serve(settings: Settings, dependencies: Dependencies, stop: asyncio.Event) -> None:
    """Run the agent until ``stop`` is set. Raises NotRegistered, AlreadyRunning, SettingsError.

    Waits while the state directory is unusable, for example on a read-only disk.
    """
    attempt = 0
    while not stop.is_set():
        try:
            await _serve(settings, dependencies, stop)
        except SpoolError as error:
            dependencies.notify(readiness.READY)
            wait = delay(attempt, dependencies.random, first=STREAM_FIRST, cap=STREAM_CAP)
            log.error("event=state_unusable wait=%.1f reason=%r", wait, error.message)
            attempt += 1
            await first_of(stop.wait(), dependencies.sleep(wait))


async def _serve(settings: Settings, dependencies: Dependencies, stop: asyncio.Event) -> None:
    with lock.hold(settings.state_dir):
        if not static_token(settings):
            TokenStore(settings.token_path).load()
        db = dependencies.open_spool(settings.state_dir / spool.NAME, cap=settings.spool_metrics_cap)
        try:
            facts = await dependencies.machine.do(DescribeHost())
            _store_proxmox_access(settings, facts)
            await _start_pending_guests(settings)
            dependencies.notify(readiness.READY)
            while not stop.is_set():
                await _run_session(settings, dependencies, db, facts, stop)
        finally:
            db.close()


async def _run_session(
    settings: Settings, dependencies: Dependencies, db: Spool, facts: HostFacts, stop: asyncio.Event
) -> None:
    static = make_static_token(settings, dependencies) if static_token(settings) else None
    identity: Tokens | StaticToken | None = static
    try:
        if static is not None and not static.agent_id and not await _await_identification(static, dependencies, stop):
            return
        session = _Session(settings, dependencies, db, facts, static)
        identity = session.tokens
        reason = "" if not await session.run(stop) else "the control plane refuses it"
    except IdentityRefused as error:
        reason = error.message
    if reason and identity is not None:
        action = "run nanny-agent register --force" if static is None else "give it another static token"
        log.error(
            "event=identity_refused agent_id=%s reason=%r action='%s, unless the control plane is being restored; "
            "the agent only asks again every few minutes'",
            identity.agent_id or "unknown",
            reason,
            action,
        )
        await first_of(_await_new_identity(identity, dependencies, stop), _await_acceptance(settings, dependencies))


def make_static_token(settings: Settings, dependencies: Dependencies) -> StaticToken:
    """Return the configured static token. Raises SettingsError."""
    return StaticToken(
        lambda: static_token(settings),
        lambda token: static_tokens.look_up_agent(make_client(settings, dependencies), token),
        settings.state_dir / static_tokens.NAME,
        dependencies.now,
    )


async def _await_identification(static: StaticToken, dependencies: Dependencies, stop: asyncio.Event) -> bool:
    """Look up the agent of a static token, retrying until answered; return False if stopped. Raises IdentityRefused."""
    attempt = 0
    while not stop.is_set():
        try:
            await static.identify()
        except IdentityRefused:
            raise
        except NannyError as error:
            wait = delay(attempt, dependencies.random, first=STREAM_FIRST, cap=STREAM_CAP)
            log.warning("event=identity_unknown wait=%.1f reason=%r", wait, error.message)
            attempt += 1
            await first_of(stop.wait(), dependencies.sleep(wait))
        else:
            return True
    return False


async def _await_new_identity(tokens: Tokens | StaticToken, dependencies: Dependencies, stop: asyncio.Event) -> None:
    """Wait, without sending requests, until this machine gets a new identity, possibly under the same name."""
    mark = tokens.mark
    while not stop.is_set():
        await first_of(stop.wait(), dependencies.sleep(WATCH))
        token = tokens.peek()
        if token is not None and token != mark:
            log.info("event=identity_replaced agent_id=%s", token[0] or "unknown")
            return


async def _await_acceptance(settings: Settings, dependencies: Dependencies) -> None:
    """Ask until the control plane accepts the identity again. A session would also run orders and offline schedules."""
    wait = ASK_FIRST
    while True:
        await dependencies.sleep(wait * (1 + dependencies.random()) / 2)
        try:
            await _prove_identity(settings, dependencies)
        except NannyError as error:
            log.debug("event=identity_not_accepted reason=%r", error.message)
            wait = min(2 * wait, ASK_CAP)
        else:
            log.info("event=identity_accepted")
            return


async def _prove_identity(settings: Settings, dependencies: Dependencies) -> None:
    if static_token(settings):
        await make_static_token(settings, dependencies).identify()
        return
    store, client = TokenStore(settings.token_path), make_client(settings, dependencies)
    try:
        await Tokens(store, make_anonymous_post(client), dependencies.now).renew(store.load().access_token)
    finally:
        await client.close()


def _make_relocation(settings: Settings, context: Context) -> relocation.Relocation | None:
    if context.proxmox is None or not relocation.may_move(settings.url):
        return None
    return relocation.Relocation(context.client, context.machine, context.proxmox, settings.state_dir)


class _Session:
    """The components that run while one identity is valid."""

    def __init__(
        self, settings: Settings, dependencies: Dependencies, db: Spool, facts: HostFacts, static: StaticToken | None
    ) -> None:
        self._client = make_client(settings, dependencies)
        policy_file = policy.find(settings.policy_file)
        rules = policy.load(policy_file)
        trust = make_trust(settings, dependencies, self._client, rules)
        if static is not None:
            static.on_response(trust.learn)
        post = make_anonymous_post(self._client)
        tokens = static or Tokens(TokenStore(settings.token_path), post, dependencies.now, trust.learn)
        self._client.tokens = self.tokens = tokens
        trust.refresh = self._refresh
        access, reading = proxmox_access(settings, facts), StatusFile(settings.state_dir, dependencies.now, PROXMOX)
        if access is None:
            reading.note(UNREADABLE if facts.proxmox else NO_NODE)
        context = Context(
            client=self._client,
            machine=dependencies.machine,
            agent_id=tokens.agent_id,
            now=dependencies.now,
            sleep=dependencies.sleep,
            policy=rules,
            policy_file=policy_file,
            trust=trust,
            proxmox=access,
            proxmox_read=reading.note,
            process=dependencies.process,
        )
        self._trial = partial(watch, context.machine, dependencies.process, self._client.connected, dependencies.sleep)
        self._worker = Worker(context, db)
        self._sender = ReportSender(self._client, db, now=dependencies.now)
        self._link_status = StatusFile(settings.state_dir, dependencies.now)
        self._collectors = collectors = [collector(context) for collector in COLLECTORS]
        self._schedule = offline_schedule.OfflineScheduler(context, db, self._worker, settings)
        users: list[PolicyConsumer] = [self._worker, self._schedule, *collectors]
        self._policy = PolicyWatch(
            context,
            settings.policy_file,
            users,
            helper=bool(settings.helper_socket),
            proxmox_error=lambda: reading.failure if access or facts.proxmox else "",
        )
        self._link = Link(
            self._client,
            self._policy.wrap_receiver(self._worker.submit),
            tokens.agent_id,
            sleep=dependencies.sleep,
            random=dependencies.random,
            caught_up=self._worker.resume,
            alive=dependencies.heartbeats.expect("link", STALL_TIMEOUT),
            subscribed=self._on_link,
            on_question=lambda about: self._policy.on_question(about, self._scheduler.run_now),
        )
        self._relocation = _make_relocation(settings, context)
        self._heartbeats = dependencies.heartbeats
        self._tick_heartbeat = self._heartbeats.expect("scheduler", STALL_TIMEOUT)
        self._scheduler = dependencies.schedule(self._ticks(settings, collectors))
        log.info("event=started agent_id=%s url=%s version=%s", tokens.agent_id, settings.url, nanny_ops.__version__)

    def _ticks(self, settings: Settings, collectors: Sequence[Collector]) -> list[Tick]:
        ticks = [
            Tick(name=collector.name, seconds=getattr(settings, collector.interval), run=self._reading(collector))
            for collector in collectors
        ]
        if self._relocation is not None:
            ticks.append(Tick(name="relocate", seconds=relocation.INTERVAL, run=self._relocation.tick, at_once=False))
        return [
            *ticks,
            Tick(name="drain", seconds=PACE, run=self._drain, at_once=False),
            Tick(name="pull", seconds=settings.pull_interval, run=self._link.pull, at_once=False),
            Tick(name="resume", seconds=settings.pull_interval, run=self._worker.try_resume, at_once=False),
            Tick(
                name="schedule",
                seconds=min(offline_schedule.MAX_INTERVAL, settings.pull_interval),
                run=self._schedule.tick,
            ),
            Tick(name="prune", seconds=DAY, run=self._worker.prune),
        ]

    def _reading(self, collector: Collector) -> Callable[[], Awaitable[None]]:
        async def tick() -> None:
            try:
                readings = await collector.deliver(await collector.collect())
            except NannyError as error:
                log.warning("event=reading_failed collector=%s reason=%r", collector.name, error.message)
                return
            if readings:
                self._sender.put(readings)
            allocator.release_unused()

        return tick

    async def _drain(self) -> None:
        await self._sender.drain()
        self._tick_heartbeat()

    async def _refresh(self) -> None:
        await self.tokens.renew(await self.tokens.access())

    def _on_link(self, reason: str) -> None:
        """Record why there is no link; a control plane that was away may come back with an older database."""
        self._link_status.note(reason)
        if self._relocation is not None:
            self._relocation.note_link(is_down=bool(reason))
        self._worker.recovery.doubt()
        for collector in self._collectors if reason else ():
            collector.resend()

    async def run(self, stop: asyncio.Event) -> bool:
        """Run until stopped; return True if the control plane permanently refused the identity."""
        loops = [asyncio.create_task(part.run()) for part in (self._link, self._sender, self._policy)]
        trial = asyncio.create_task(self._trial(), name="trial")
        try:
            self._scheduler.start()
            self._worker.resume()
            await first_of(stop.wait(), self._client.refused.wait(), *loops)
        finally:
            self._heartbeats.clear()
            self._scheduler.stop()
            await cancel([*loops, trial])
            self._sender.close()
            await self._worker.close()
            await self._client.close()
        return self._client.refused.is_set() and not stop.is_set()


async def run_until_signal(settings: Settings, dependencies: Dependencies) -> None:
    """Serve until SIGTERM or SIGINT, and notify systemd of the state."""
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    feeding = asyncio.create_task(_feed_watchdog(dependencies), name="watchdog")
    try:
        await serve(settings, dependencies, stop)
    finally:
        dependencies.notify(readiness.STOPPING)
        await cancel([feeding])
    log.info("event=stopped")


async def _feed_watchdog(dependencies: Dependencies) -> None:
    if dependencies.watchdog:
        interval = dependencies.watchdog / PINGS_PER_INTERVAL
        await feed(dependencies.heartbeats, lambda: dependencies.notify(readiness.ALIVE), interval)
