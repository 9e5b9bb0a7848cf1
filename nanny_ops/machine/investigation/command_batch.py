"""Encode parsed commands as one call of ``command_batch.sh``, and decode its output into their results."""

import re
import secrets
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from nanny_ops.diagnosis.catalogue import Pipeline, paths
from nanny_ops.diagnosis.catalogue.pipeline import Stage
from nanny_ops.machine.system.printf import escaped
from nanny_ops.protocol.diagnosis import CommandResult
from nanny_ops.protocol.text.redaction import masked

#: Commands that run at the same time.
LANES = 4
#: Name of the script's processes in a process list.
PROCESS_NAME = "nanny-inspect"
#: Bytes of encoded commands in one call; the kernel limits an argument to 128 KiB.
MAX_ENCODED = 96 * 1024
FS, GS, RS, US = "\x1c\x1d\x1e\x1f"
#: Bytes beyond a command's limit that are read, for the line with its exit code.
_TRAILER = 64
#: How the script treats a word, by its type and whether it has wildcards.
_KINDS = {
    ("FILE", False): "file", ("FILE", True): "files", ("TREE", False): "tree", ("TREE", True): "trees",
    ("OPENED", False): "open", ("OPENED", True): "opens", ("CERT", False): "open", ("CERT", True): "opens",
}  # fmt: skip
_REFUSED = (
    "it may hold secrets, is no regular file, has too narrow a mode, or is a link to a file that is not readable. "
    "'namei -l PATH' shows its mode and links."
)


@dataclass(frozen=True)
class Batch:
    """Commands for one machine; ``guest`` is set if that machine is the node of the investigated guest."""

    pipelines: Sequence[Pipeline]
    guest: int | None = None
    #: The folders that the node's policy adds to what may be read in a target.
    folders: Sequence[str] = ()
    #: Begins the lines that separate results; output cannot forge them, as the programs never see it.
    mark: str = field(default_factory=lambda: secrets.token_hex(12))

    def argv(self, search_path: str, seconds: int) -> list[str]:
        """Return the call, which starts no command that could outlast ``seconds``."""
        environment = {
            "PATH": search_path,
            "LC_ALL": "C",
            "HOME": "/root",
            "COLUMNS": 512,
            "MARK": self.mark,
            "LIMIT": seconds,
            "LANES": min(LANES, len(self.pipelines)),
            "SCRIPT": _script(self.guest, self.folders),
            "BATCH": FS.join(map(_encode, self.pipelines)),
        }
        settings = [f"{name}={value}" for name, value in environment.items()]
        return ["env", "-i", *settings, "sh", "-c", 'eval "$SCRIPT"', PROCESS_NAME]

    def results(self, output: bytes, problem: str) -> list[CommandResult]:
        """Return each command's result, without id and command line; ``problem`` explains those that are absent."""
        results = [CommandResult(id="", command="", status="failed", exit_code=-1, error=problem)] * len(self.pipelines)
        mark, clock = self.mark.encode(), rb"(\d{1,12}(?:\.\d+)?)"
        frame = re.compile(rb"(\d{1,4}) %b\n(.*)\n%b end %b\n" % (clock, mark, clock), re.DOTALL)
        for match in map(frame.match, output.split(mark + b" begin ")):
            if match and (index := int(match[1])) < len(results):
                results[index] = self._result(self.pipelines[index], match[3], float(match[4]) - float(match[2]))
        return results

    def _result(self, pipeline: Pipeline, body: bytes, seconds: float) -> CommandResult:
        note = re.compile(rb"\n%b (exit(?= \d{1,3}$)|missing|refused|private) (.*)\n?" % self.mark.encode())
        notes = {name.decode(): value.decode("utf-8", "replace") for name, value in note.findall(body)}
        output = note.sub(b"", body).replace(b"\2", b"\0")
        text = masked(output)[: pipeline.max_bytes]
        result = CommandResult(
            id="",
            command="",
            output=text.decode("utf-8", "replace"),
            exit_code=int(notes.get("exit", 0)),
            truncated=len(output) > pipeline.max_bytes,
            duration_ms=max(0, round(seconds * 1000)),
        )
        if "refused" in notes:
            error = f"{notes['refused'][:200]} is not read: {_REFUSED}"
            return replace(result, status="refused", exit_code=126, error=error)
        if "private" in notes:
            return replace(result, status="refused", exit_code=126, error=paths.explain_mode(notes["private"][:200]))
        if "missing" in notes:
            error = f"{notes['missing'][:60]} is not installed."
            if output and any(stage.operator in {";", "&&", "||"} for stage in pipeline.stages):
                return replace(result, error=error)
            return replace(result, status="missing", exit_code=127, error=error)
        if "exit" in notes or result.truncated:
            return result
        if seconds > pipeline.seconds - 0.5:
            return replace(result, status="timeout", exit_code=124, error=f"No result within {pipeline.seconds} s.")
        return replace(result, status="failed", exit_code=-1, error="The command was killed or could not be started.")


def batches(pipelines: Sequence[Pipeline], guest: int | None, folders: Sequence[str] = ()) -> Iterator[Batch]:
    """Divide commands into as few batches as the size of a call allows."""
    start = size = 0
    for index, pipeline in enumerate(pipelines):
        length = len(_encode(pipeline))
        if size and size + length > MAX_ENCODED:
            yield Batch(pipelines[start:index], guest, folders)
            start, size = index, 0
        size += length
    if size:
        yield Batch(pipelines[start:], guest, folders)


def _script(guest: int | None, folders: Sequence[str]) -> str:
    added = [f"{shlex.quote(folder)}/*" for folder in folders if guest is None]
    lists = {
        "secret": paths.patterns("secret"),
        "system": paths.patterns("system") if guest is None else paths.readable(guest),
        "public": paths.patterns("public") if guest is None else ["''"],
        "added": added or ["''"],
    }
    lines = [f"FS='{FS}' GS='{GS}' RS='{RS}' US='{US}' NL='\n'"]
    lines += [f"is_{name}() {{ case $1 in {'|'.join(items)}) ;; *) false ;; esac; }}" for name, items in lists.items()]
    lines += map(str.strip, Path(__file__).with_suffix(".sh").read_text("ascii").splitlines())
    return "\n".join(line for line in lines if not line.startswith("#"))


def _encode(pipeline: Pipeline) -> str:
    text = ""
    for stage in pipeline.stages:
        if stage.operator != "|":
            text += GS + (stage.operator or ";")
        text += RS + US.join(_words(stage))
    return f"{pipeline.seconds} {pipeline.max_bytes + _TRAILER} {text.removeprefix(GS)}"


def _words(stage: Stage) -> list[str]:
    words = [
        f"{_KINDS.get((word.type, word.glob), 'names' if word.glob else '')}:{escaped(word.text)}"
        for word in stage.call()
    ]
    types = {word.type for word in stage.words}
    if "TREE" in types:  # grep is given files, and would not name a single one
        words.insert(1, ":-H")
    if stage.entry.program == "df" and "OPENED" not in types:
        words.append("mounts:")
    return [*words, f"redirect:{stage.redirect}"] if stage.redirect else words
