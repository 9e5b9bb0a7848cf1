"""An investigator on the cluster of ``cluster_site``, with a scripted model and an agent that runs nothing."""

import asyncio
import json
from collections.abc import Callable
from dataclasses import asdict
from datetime import datetime
from pathlib import Path
from typing import Any

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import transcripts
from nanny_ops.control.investigations.action import Approvals
from nanny_ops.control.investigations.investigator import Answer, Investigator, Turn
from nanny_ops.control.investigations.model import ModelAdvisor
from nanny_ops.control.investigations.planner import Planner
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.llm.chain import ModelChain
from nanny_ops.control.llm.provider import Completion, Prompt
from nanny_ops.control.llm.scripted import ScriptedProvider
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.playbooks.catalogue import Catalogue
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.protocol.diagnosis import DiagnosticStep
from nanny_ops.protocol.investigation import Investigation, InvestigationRequest
from tests.fakes.model import machine_output
from tests.unit.control.cluster_site import PERSON, TEAM, build

AGENT = HostAgent("a1", TEAM, "pve1")


class Model:
    """Keeps its prompts, and answers while ``awake`` is set."""

    model = "scripted"

    def __init__(self, *answers: str) -> None:
        self.script, self.prompts = ScriptedProvider(answers), list[Prompt]()
        self.called, self.awake = asyncio.Event(), asyncio.Event()
        self.awake.set()

    async def complete(self, prompt: Prompt) -> Completion:
        self.prompts.append(prompt)
        self.called.set()
        await self.awake.wait()
        return await self.script.complete(prompt)


class Site:
    def __init__(self, database: Database, now: datetime, folder: Path) -> None:
        self.database, self.now, self.folder = database, now, folder
        self.machine: Callable[[str], dict[str, Any]] = machine_output
        self.received: list[DiagnosticStep] = []
        self.write = database.write_now
        build(database, now)
        self.configure()

    def configure(self, model: Model | None = None, **values: Any) -> None:
        """Replace the investigator, as a restart does."""
        self.settings = settings = Settings(data_dir=self.folder, **values)
        models = model and ModelCache(ModelChain([model], 600), self.database, lambda: self.now)
        advisor = models and ModelAdvisor(models, self.database, settings, lambda: self.now)
        approvals = Approvals(settings, Catalogue(None, 60), Folders(self.folder / "playbooks"))
        planner = Planner(settings, advisor, lambda: self.now)
        self.investigator = Investigator(
            self.database, settings, ProcessMetrics(), planner, approvals, lambda: self.now
        )

    def place(self, **fields: Any) -> str:
        request = InvestigationRequest(**{"agent_id": AGENT.id, "issue": "Uploads are failing", **fields})
        return self.write(lambda tx: order_service.place(tx, PERSON, "investigation", request, "", self.now))[0].id

    async def turn(self, key: str, previous: Answer | None = None) -> Answer:
        if previous is None:
            return await self.investigator.run_turn(AGENT, key, Turn("Debian 12 on pve1", 0))
        self.received.append(previous.content)
        results = [{**asdict(item), **self.machine(item.command)} for item in previous.content.commands]
        return await self.investigator.run_turn(
            AGENT, key, Turn(json.dumps({"command_results": results}), previous.turn)
        )

    async def run(self, key: str = "") -> Investigation:
        """Take all turns of an investigation, by default a new one of the host."""
        key = key or self.place()
        answer = await self.turn(key)
        while isinstance(answer.content, DiagnosticStep):
            answer = await self.turn(key, answer)
        return self.get(key)

    def get(self, key: str) -> Investigation:
        return self.write(
            lambda tx: investigation_kind.KIND.to_detail(tx, investigation_kind.get(tx, PERSON, key), self.now)
        )

    def transcript(self, key: str) -> transcripts.Transcript:
        return self.write(lambda tx: transcripts.load(tx, investigation_kind.get(tx, PERSON, key)))

    def orders(self, kind: str | None = None) -> list[StoredOrder]:
        return self.write(lambda tx: order_store.page(tx, kind, [TEAM], 100, 0))[0]
