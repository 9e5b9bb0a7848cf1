# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Render the records and reports of the control plane as text. The control plane decides the labels and their order."""

from __future__ import annotations


def record_lines(name, record):
    """Return a heading with the name and the headline, and then one labelled line for each value of a record."""
    values = [(field["label"], value) for field in record["fields"] for value in field["values"]]
    labelled = ["  %s: %s" % (label, " ".join(value.splitlines())) for label, value in values]
    return [": ".join(filter(None, (name, record["headline"]))), *labelled]


def record_result(name, task, fallback):
    """Return ``record`` and ``msg`` of a module's result; ``fallback`` is the message for a task without a record."""
    record = task.get("record")
    return {"record": record, "msg": "\n".join(record_lines(name, record)) if record else fallback}


def report_lines(report):
    """Return the title of a run report and its summary."""
    lines = [report["title"], report["lead"]]
    for section in report["summary"]:
        lines.append(section["heading"] and section["heading"] + ":")
        for item in section["items"]:
            lines += _item_lines(item)
    return [line for line in lines if line]


def _item_lines(item):
    name = "%s (%s)" % (item["name"], item["place"]) if item["place"] else item["name"]
    if item.get("record"):
        return record_lines(name, dict(item["record"], headline=item["status"]))
    details = ["  " + line for line in (*item["lines"], item["advice"]) if line]
    return [": ".join(filter(None, (name, item["status"]))), *details]
