"""Wiring and lifespan of the control plane, nothing else."""

import asyncio
import logging
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, ExitStack, asynccontextmanager, closing
from dataclasses import asdict
from datetime import datetime
from functools import partial
from pathlib import Path

import structlog
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from fastapi import FastAPI

from nanny_ops import __version__
from nanny_ops.control import legacy, scheduler
from nanny_ops.control.accounts.keyring import Keyring, load_secret
from nanny_ops.control.accounts.sessions import Sessions
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.admin import pairing, planes, restore_notice, runtime_setting
from nanny_ops.control.admin.membership import Membership
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.advisories.refresh import Refresher
from nanny_ops.control.agents.overload import Overload
from nanny_ops.control.db import storage_fault
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.topic import Topic
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.worker import Worker
from nanny_ops.control.holds import update_supply
from nanny_ops.control.http import generated_clients, openapi, problem, sub_path
from nanny_ops.control.http.address import VERSION_PREFIX
from nanny_ops.control.http.streams import Streams
from nanny_ops.control.investigations.action import Approvals
from nanny_ops.control.investigations.explainer import Explainer
from nanny_ops.control.investigations.investigator import Investigator
from nanny_ops.control.investigations.model import ModelAdvisor
from nanny_ops.control.investigations.planner import Planner
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.llm.chain import ModelChain, make_provider
from nanny_ops.control.middleware import Gate
from nanny_ops.control.migrations import steps as migration_steps
from nanny_ops.control.notifications.notifier import Notifier
from nanny_ops.control.orders.api import subscription
from nanny_ops.control.orders.driver import Driver
from nanny_ops.control.orders.executor import Executor
from nanny_ops.control.patching import safeguards
from nanny_ops.control.playbooks.catalogue import Catalogue
from nanny_ops.control.playbooks.dispatcher import PlaybookRunner
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.scripts import scripts, signature
from nanny_ops.control.scripts.signing import Signer, load_signer, new_signer
from nanny_ops.control.settings import Settings
from nanny_ops.control.state import State
from nanny_ops.control.support.limit import Limits
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text.clock import now

log = structlog.get_logger()


def make_keyring(settings: Settings) -> Keyring:
    """Make the data directory (mode 0700) and return the keys of the secret in it, or of the one that is set."""
    Path(settings.data_dir).mkdir(mode=0o700, parents=True, exist_ok=True)
    return Keyring(load_secret(settings.data_dir, settings.secret_key.get_secret_value()))


def open_database(settings: Settings, keyring: Keyring | None = None) -> Database:
    """Return the data directory's database, or PostgreSQL's; without a keyring, with one of its own."""
    return pairing.connect(settings, keyring or make_keyring(settings))


def open_prepared(settings: Settings) -> Database:
    """Return the migrated database for a command. Raises SettingsError if the database or its key is lost."""
    pairing.require_both(settings)
    with ExitStack() as on_failure:
        database = on_failure.enter_context(closing(open_database(settings)))
        prepare(database)
        pairing.mark_used(settings)
        on_failure.pop_all()
    return database


def make_state(settings: Settings) -> State:
    """Build the application state; nothing runs yet."""
    keyring = make_keyring(settings)
    database = open_database(settings, keyring)
    bus = Bus()
    database.on_commit = bus.wake
    counts, folders = ProcessMetrics(), Folders(settings.data_dir / "playbooks")
    catalogue = Catalogue(settings.playbook_dir, settings.playbook_timeout_seconds)
    approvals = Approvals(settings, catalogue, folders)
    models = _make_models(settings, database, lambda: state.clock())
    state: State = State(
        settings=settings,
        database=database,
        sessions=Sessions(keyring, database, lambda: settings.second_factor == "required"),
        bus=bus,
        streams=Streams(database, bus),
        limits=Limits(enabled=settings.rate_limits == "on"),
        counts=counts,
        overload=Overload(database, counts),
        signer=load_signer(settings.data_dir) if database.sqlite else new_signer(),  # until it has joined the others
        catalogue=catalogue,
        folders=folders,
        legacy=legacy,
        investigator=_make_investigator(settings, database, counts, approvals, models, lambda: state.clock()),
        refresher=Refresher(database, settings, lambda: state.clock()),
        matcher=Matcher(database, update_supply, lambda: state.clock()),
        models=models,
    )
    state.streams.on_inventory_asked = state.overload.expect_inventory
    _connect_to_peers(state)
    return state


def _connect_to_peers(state: State) -> None:
    """Let a control plane work with the others of its database."""

    def use_signer(signer: Signer) -> None:
        state.signer = signer

    if not state.database.sqlite:
        state.membership = Membership(state.database, state.settings, state.peers, use_signer, lambda: state.clock())
    subscription.install(state)
    state.peers.on("forget", state.sessions.forget)
    state.peers.on("hit", state.limits.count)
    state.limits.on_hit = partial(state.peers.tell, "hit")


def _make_models(settings: Settings, database: Database, clock: Callable[[], datetime]) -> ModelCache | None:
    if not settings.models:
        return None
    models = ModelChain([make_provider(model) for model in settings.models], settings.llm_timeout_seconds)
    identity = repr([model.model_dump(exclude={"api_key", "api_key_file"}) for model in settings.models])
    return ModelCache(models, database, clock, identity)


def _make_investigator(
    settings: Settings,
    database: Database,
    counts: ProcessMetrics,
    approvals: Approvals,
    models: ModelCache | None,
    clock: Callable[[], datetime],
) -> Investigator:
    advisor = ModelAdvisor(models, database, settings, clock) if models else None
    return Investigator(database, settings, counts, Planner(settings, advisor, clock), approvals, clock)


def _make_ticker(state: State) -> AsyncIOScheduler:
    ticker = scheduler.Ticker(
        state.database,
        state.settings,
        state.counts,
        legacy.complete_confirmed,
        schedule_pulse=state.schedule_pulse,
        own_reading=state.own_reading,
    )
    return scheduler.make(ticker, state.investigator.expire_overdue)


def _make_explainer(state: State) -> Worker:
    def clock() -> datetime:
        return state.clock()

    advisor = ModelAdvisor(state.models, state.database, state.settings, clock) if state.models else None
    explainer = Explainer(advisor, state.database, state.settings, clock)
    return Worker(state.bus, explainer.round, failure="rollbacks not explained", retry=5, pause=1, topic=Topic.FLEET)


def _make_lifespan(state: State) -> Callable[[FastAPI], AbstractAsyncContextManager[None]]:
    """Return what starts and stops the work in the background."""
    settings = state.settings
    runner = PlaybookRunner(state.database, state.folders, state.catalogue, settings, state.bus, counts=state.counts)
    notifier = Notifier(state.database, state.bus, lambda: state.clock(), settings)
    driver = Driver(state.database, state.bus, state.counts, lambda: state.clock())
    executor = Executor(state.database, settings, state.bus, state.counts, lambda: state.clock(), state.models)
    refresher = Worker(state.bus, state.refresher.round, failure="advisories not fetched", retry=600, pause=30)
    matcher = Worker(state.bus, state.matcher.round, failure="advisories not matched", retry=60, pause=2)
    explainer = _make_explainer(state)
    note_streams = partial(state.presence.round, state.database, state.streams, lambda: state.clock())
    presence = Worker(Bus(), note_streams, failure="streams not noted", retry=15)  # no event wakes it
    load = Worker(Bus(), state.overload.watch, failure="load not measured", retry=15)
    await_own_guest = partial(state.own_reading.round, state.database, lambda: state.clock())
    own_reading = Worker(Bus(), await_own_guest, failure="own guest not read", retry=5)

    @asynccontextmanager
    async def lifespan(_app: FastAPI) -> AsyncIterator[None]:
        opening = asyncio.create_task(_open(state, runner))
        ticker = _make_ticker(state)
        clock = Worker(Bus(), partial(scheduler.follow_clock, ticker), failure="clock not checked", retry=15)

        def start_workers(_task: object) -> None:
            if state.phase == "ready":
                state.schedule_pulse.beat()
                workers = (executor, driver, notifier, refresher, matcher, explainer, presence, load, own_reading)
                for worker in (ticker, clock, *workers):
                    worker.start()

        opening.add_done_callback(start_workers)
        try:
            yield
        finally:
            state.phase = "failed" if state.phase == "failed" else "draining"
            if ticker.running:
                ticker.shutdown(wait=False)
            opening.cancel()
            await asyncio.gather(opening, return_exceptions=True)
            await clock.stop()
            await refresher.stop()
            await matcher.stop()
            await explainer.stop()
            await presence.stop()
            await load.stop()
            await own_reading.stop()
            await driver.stop()
            await notifier.stop()
            await runner.stop()
            await executor.stop()
            await state.investigator.stop()
            await state.streams.stop()
            if state.membership:
                await state.membership.stop()
            await asyncio.to_thread(state.database.close)

    return lifespan


def create_app(settings: Settings) -> FastAPI:
    """Return the control plane as an ASGI app. Raises SettingsError."""
    from nanny_ops.control import routes  # takes seconds, which commands that only open the database do without

    prefix = sub_path.prefix_of(settings)
    sub_path.check(prefix, [VERSION_PREFIX, "/openapi.json", *routes.PATHS])
    state = make_state(settings)
    app = FastAPI(
        title="nanny-ops",
        version=__version__,
        summary="Patch Proxmox VE clusters safely, and diagnose faults in guests.",
        lifespan=_make_lifespan(state),
        redirect_slashes=False,
        docs_url=None,  # the built-in pages load scripts from foreign hosts, which no node's admin should run
        redoc_url=None,
        # Otherwise read from the environment at every request; /metrics covers this process.
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    app.state.control = state
    app.state.confirmation = routes.CONFIRMATION
    app.routes.extend(routes.ROUTES)
    problem.install(app, routes.ROUTERS)
    openapi.install(app, generated_clients.Defaults(safeguards.of_guest_patch(), asdict(safeguards.Drain())))
    app.add_middleware(Gate, state=state)
    if prefix:
        app.add_middleware(sub_path.SubPath, prefix=prefix)
    return app


async def _open(state: State, runner: PlaybookRunner) -> None:
    """Migrate, load the shipped data and follow the log; requests get 503 until this is done."""
    try:
        await asyncio.to_thread(prepare, state.database)
        await asyncio.to_thread(pairing.mark_used, state.settings)
        if state.membership is None:
            await asyncio.to_thread(state.database.write_now, lambda tx: signature.adopt(tx, state.signer, now()))
        await asyncio.to_thread(restore_notice.announce, state.database, state.settings.data_dir, now())
        state.database.start()
        await state.own_reading.begin(state.database, state.clock())
        await state.database.write(lambda tx: runtime_setting.publish(tx, state.settings))
        await runtime_setting.refresh(state.database, state.settings)
        state.bus.listen(state.sessions.recheck, Topic.RIGHTS)
        await state.streams.start()
        if state.membership:
            await state.membership.join()
            state.membership.start()
        runner.start()
    except SettingsError as error:
        log.critical("cannot start", reason=error.message)
        state.phase = "failed"
        raise
    except Exception as error:
        if damage := storage_fault.damage(error):
            log.critical("cannot start", reason=damage)
        else:
            log.critical("cannot start", exc_info=error)
        state.phase = "failed"
        raise
    state.phase = "ready"
    log.info("ready", database="sqlite" if state.database.sqlite else "postgresql", address=state.public_url)


def prepare(database: Database) -> None:
    """Migrate a database to the newest revision and load the shipped data."""
    migration_steps.upgrade(database)
    database.write_now(_load_shipped)


def _load_shipped(tx: Tx) -> None:
    tx.lock(planes.START_LOCK)
    team_store.ensure_default(tx, now())
    scripts.ship(tx, now())


def configure_logging(settings: Settings) -> None:
    """Write the log to stderr, as text or as JSON."""
    level = getattr(logging, settings.log_level.upper())
    renderer = (
        structlog.processors.JSONRenderer()
        if settings.log_format == "json"
        else structlog.dev.ConsoleRenderer(colors=False)
    )
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            structlog.processors.format_exc_info,
            renderer,
        ],
        wrapper_class=structlog.make_filtering_bound_logger(level),
        logger_factory=structlog.WriteLoggerFactory(file=sys.stderr),
    )
    logging.basicConfig(level=logging.WARNING)
