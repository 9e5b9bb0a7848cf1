"""An admin's own assistant: the official MCP client, with a model that answers in files."""

import asyncio
import json
from typing import Any

import msgspec
from mcp import Client, MCPError, StdioServerParameters, types

from benchmarks._diagnose.relay import Conversation
from nanny_ops.errors import ModelFailed
from nanny_ops.protocol.diagnosis import Cause, Diagnosis

MAX_REQUESTS = 25
FORMAT = """\
You are an assistant with the tools below. Files whose names begin with the same number are one conversation.
Answer each with one JSON object and nothing else. To call a tool, whose result is the next request:
{"tool": "its name", "arguments": {}}
To give the user your final answer, with an empty "cause" if nothing is wrong or you have found none:
{"cause": "one or two sentences", "evidence": ["a line of a result"], "plan": "one step per line"}"""


class Reply(msgspec.Struct, forbid_unknown_fields=True):
    """A call of a tool or, without one, the final answer."""

    tool: str = ""
    arguments: dict[str, Any] = {}
    cause: str = ""
    evidence: list[str] = []
    plan: str = ""


async def converse(server: StdioServerParameters, target: str, question: str, conversation: Conversation) -> Diagnosis:
    """Give the model the tools, the prompt ``diagnose`` and each result until it answers. Raises ModelFailed."""
    failure = f"The assistant gave no final answer in {MAX_REQUESTS} requests."
    async with Client(server) as client:
        request = await _opening(client, target, question)
        for _ in range(MAX_REQUESTS):
            try:
                reply = msgspec.json.decode(await asyncio.to_thread(conversation.ask, request), type=Reply)
            except msgspec.DecodeError as error:
                request = f"=== error ===\nThis answer is invalid: {error}\n"
                continue
            except ModelFailed as error:  # the client would wrap it in a group
                failure = error.message
                break
            if not reply.tool:
                return _diagnosis(reply)
            request = await _call(client, reply)
    raise ModelFailed(failure)


async def _opening(client: Client, target: str, question: str) -> str:
    listed = (await client.list_tools()).tools
    tools = [
        f"{tool.name}: {tool.description} {json.dumps(tool.input_schema, separators=(',', ':'))}" for tool in listed
    ]
    prompt = await client.get_prompt("diagnose", {"target": target})
    texts = [message.content.text for message in prompt.messages if isinstance(message.content, types.TextContent)]
    parts = ["=== system ===", FORMAT, client.instructions or "", "=== tools ===", *tools, "=== user ===", *texts]
    return "\n".join([*parts, question, ""])


async def _call(client: Client, reply: Reply) -> str:
    try:
        result = await client.call_tool(reply.tool, reply.arguments)
    except MCPError as error:
        return f"=== error of {reply.tool} ===\n{error}\n"
    text = "\n".join(part.text for part in result.content if isinstance(part, types.TextContent))
    return f"=== {'error' if result.is_error else 'result'} of {reply.tool} ===\n{text}\n"


def _diagnosis(reply: Reply) -> Diagnosis:
    """Return the answer in the form that is graded; the confidence is not."""
    causes = [Cause(rule="assistant", title=reply.cause, confidence="Low", evidence=reply.evidence)]
    return Diagnosis(
        root_cause=reply.cause, resolution_plan=reply.plan, confidence="Low", causes=causes if reply.cause else []
    )
