"""The tables of routes and records, from the OpenAPI document, its schemas and the records of streams."""

import importlib
import inspect
import pkgutil
import re
from collections.abc import Iterator
from functools import cache
from typing import Any

from pydantic import TypeAdapter

from nanny_ops import control, protocol
from nanny_ops.control.http.generated_clients import PLAIN_REQUIRED
from nanny_ops.control.legacy.metrics import LegacyMetrics
from nanny_ops.control.manual.table_cell import cell
from nanny_ops.protocol import wire

#: The records of the protocol, and the record that only NannyAgent sends.
CATALOGUE = (*wire.CATALOGUE, LegacyMetrics)
Schema = dict[str, Any]
#: Query parameters of every list.
PAGING = {"limit", "offset"}
#: Fields of the answer of every list.
PAGE = {"items", "total", "limit", "offset"}


def routes(document: Schema) -> str:
    """Return a table of routes for each tag."""
    schemas = document["components"]["schemas"]
    tables: dict[str, list[str]] = {}
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            about = cell(operation["description"].split("\n\n")[0])
            sent = [*_parameters(operation), *_body(operation, schemas)]
            row = [f"`{method.upper()} {path}`", f"`{operation['operationId']}`", about, ", ".join(sent)]
            tables.setdefault(operation["tags"][0], []).append(f"| {' | '.join([*row, _answer(operation, schemas)])} |")
    head = "| request | operation | what it does | takes | answer |\n|---|---|---|---|---|\n"
    parts = [f"\n## {tag[0].upper()}{tag[1:]}\n\n{head}" + "\n".join(rows) + "\n" for tag, rows in tables.items()]
    return "".join(parts)


def _parameters(operation: Schema) -> Iterator[str]:
    given = [one for one in operation.get("parameters", []) if one["in"] != "path"]
    yield from (f"`{one['name']}`" for one in given if one["name"] not in PAGING)
    if {one["name"] for one in given} >= PAGING:
        yield "a page"


def _body(operation: Schema, schemas: Schema) -> Iterator[str]:
    for kind, held in operation.get("requestBody", {}).get("content", {}).items():
        found = _type(held.get("schema", {}), schemas, "records.md")
        yield found if kind == "application/json" else f"`{kind}`"


def _answer(operation: Schema, schemas: Schema) -> str:
    for status, answer in operation["responses"].items():
        if status < "300" and "content" in answer:
            kind, held = next(iter(answer["content"].items()))
            return _type(held["schema"], schemas, "records.md") if kind == "application/json" else f"`{kind}`"
    return "nothing"


def records(document: Schema) -> str:
    """Return a section for each record, in the order of their names."""
    schemas = document["components"]["schemas"]
    found = {name: schema for name, schema in schemas.items() if schema.get("properties", {}).keys() != PAGE}
    kinds = classes()
    for record in CATALOGUE:
        if not any(issubclass(kinds[name], record) for name in found if name in kinds):
            schema = TypeAdapter(record).json_schema(ref_template="#/components/schemas/{model}")
            found = {**schema.pop("$defs", {}), **found, record.__name__: schema}
    shown = sorted(name for name in found if name.removesuffix("Input") not in found.keys() - {name})
    return "".join(_record(name, found[name], kinds.get(name), schemas) for name in shown)


def _record(name: str, schema: Schema, kind: type | None, schemas: Schema) -> str:
    about = inspect.getdoc(kind) if kind is not None else schema.get("description", "")
    text = re.sub(r":\w+:`~?([\w.]+\.)?(\w+)`", r"`\2`", about or "").replace("``", "`")
    remarks, needed = remarks_of(kind), schema.get("required", [])
    rows = []
    for field, held in schema.get("properties", {}).items():
        shown = f"**`{field}`**" if field in needed else f"`{field}`"
        remark = remarks.get(field, "")
        if PLAIN_REQUIRED in held:
            remark = f"{remark} Required unless the request is careful or for a schedule.".strip()
        rows.append(f"| {shown} | {_type(held, schemas)} | {cell(remark)} |")
    if not rows:
        return f"\n## {name}\n\n{text}\n\n{_type(schema, schemas)}\n"
    return f"\n## {name}\n\n{text}\n\n| field | type | meaning |\n|---|---|---|\n" + "\n".join(rows) + "\n"


def _type(schema: Schema, schemas: Schema, page: str = "") -> str:
    """Return what a schema allows, in words."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        listed = schemas.get(name, {}).get("properties", {})
        if listed.keys() == PAGE:
            return f"page of {_type(listed['items']['items'], schemas, page)}"
        name = name.removesuffix("Input")  # the same record, sent; less is needed then
        return f"[{name}]({page}#{name.lower()})"
    for several in ("anyOf", "oneOf"):
        if several in schema:
            return " or ".join(dict.fromkeys(_type(one, schemas, page) for one in schema[several]))
    if "enum" in schema or "const" in schema:
        return ", ".join(f"`{one}`" if one != "" else "empty" for one in schema.get("enum", [schema.get("const")]))
    if schema.get("type") == "array":
        return f"list of {_type(schema.get('items', {}), schemas, page)}"
    if isinstance(schema.get("additionalProperties"), dict):
        return f"map of {_type(schema['additionalProperties'], schemas, page)}"
    names = {"object": "map", "string": "text", "number": "number", "integer": "integer", "boolean": "true or false"}
    kind: str = schema.get("type", "any")
    return names.get(kind, kind)


@cache
def classes() -> dict[str, type]:
    """Return the classes of records and request bodies by their names."""
    found: dict[str, type] = {}
    for package in (control, protocol):
        for module in pkgutil.walk_packages(package.__path__, package.__name__ + "."):
            if package is control and not {"api", "http", "legacy"} & set(module.name.split(".")):
                continue
            held = vars(importlib.import_module(module.name))
            found |= {name: one for name, one in held.items() if inspect.isclass(one) and one.__module__ == module.name}
    return found


def remarks_of(kind: type | None) -> dict[str, str]:
    """Return the comments ``#:`` above the fields of a class and of those that it extends."""
    found: dict[str, str] = {}
    for base in reversed(getattr(kind, "__mro__", ())):
        if not base.__module__.startswith("nanny_ops.") or "[" in base.__name__:
            continue
        remark: list[str] = []
        for line in map(str.strip, inspect.getsource(base).splitlines()):
            if line.startswith("#:"):
                remark.append(line.removeprefix("#:").strip())
            elif (field := re.match(r"(\w+):", line)) and remark:
                found[field[1]] = " ".join(remark)
                remark = []
            else:
                remark = []
    return found
