"""Completion of ``nanny-ops`` in bash, zsh and fish: the script of each shell, and where it is installed.

Each script passes the line up to the cursor to the program, with the shell's name in the environment, and gets one
value per line; ``:files`` alone means that names of files are wanted.
"""

import os
import shlex
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from nanny_ops.errors import SettingsError

PROGRAM, COMPLETE_VARIABLE, FILES = "nanny-ops", "_NANNY_OPS_COMPLETE", ":files"
BASH = r"""_nanny_ops() {
    mapfile -t COMPREPLY < <(_NANNY_OPS_COMPLETE=bash "${1/#\~/$HOME}" "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
    if [ "${COMPREPLY[0]-}" = :files ]; then
        COMPREPLY=()
        compopt -o default
    fi
}
complete -F _nanny_ops nanny-ops
"""
ZSH = r"""#compdef nanny-ops
_nanny-ops() {
    local -a found
    found=("${(@f)$(_NANNY_OPS_COMPLETE=zsh "${words[1]/#\~/$HOME}" "${(j: :)words[1,CURRENT]}" 2>/dev/null)}")
    [[ -n $found[1] ]] || return 1
    [[ $PREFIX != --*=* ]] || compset -P '*='
    if [[ $found[1] == :files ]]; then
        _files
    else
        _describe -V nanny-ops found
    fi
}
if [[ $funcstack[1] == _nanny-ops ]]; then
    _nanny-ops "$@"
else
    compdef _nanny-ops nanny-ops
fi
"""
FISH = r"""function __nanny_ops
    set -l words (commandline -opc)
    set -l line (commandline -cp | string collect)
    set -l found (env _NANNY_OPS_COMPLETE=fish (string replace -r '^~' $HOME -- $words[1]) $line 2>/dev/null)
    if test "$found[1]" = :files
        __fish_complete_path (commandline -ct)
    else if set -q found[1]
        printf '%s\n' $found
    end
end
complete -c nanny-ops -f -a '(__nanny_ops)'
"""
SCRIPTS = {"bash": BASH, "zsh": ZSH, "fish": FISH}
#: Line that zsh needs to find functions of one's own.
ZSH_LINE = "fpath=(~/.zfunc $fpath); autoload -Uz compinit && compinit"


def script(shell: str) -> str:
    """Return the script of a shell; an empty name is the calling shell. Raises SettingsError."""
    return SCRIPTS[_known(shell)]


def install(shell: str, environ: Mapping[str, str]) -> Path:
    """Write a shell's script where new shells find it, and return its path. Raises SettingsError, OSError."""
    shell, home = _known(shell), Path(environ.get("HOME") or "~").expanduser()
    config = Path(environ.get("XDG_CONFIG_HOME") or home / ".config")
    path = {
        "bash": home / ".bash_completions/nanny-ops.sh",
        "zsh": home / ".zfunc/_nanny-ops",
        "fish": config / "fish/completions/nanny-ops.fish",
    }[shell]
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(SCRIPTS[shell])
    if shell == "bash":
        _add_line(home / ".bashrc", f"source {shlex.quote(str(path))}")
    elif shell == "zsh":
        _add_line(Path(environ.get("ZDOTDIR") or home) / ".zshrc", ZSH_LINE)
    return path


def written(items: Iterable[Any], shell: str, incomplete: str) -> str:
    """Write values as a shell's script reads them; ``incomplete`` is the word before the cursor."""
    found = list(items)
    if any(candidate.type in {"file", "dir"} for candidate in found):
        return FILES + "\n"
    return "".join(
        _line(str(candidate.value), " ".join((candidate.help or "").split()), shell, incomplete) for candidate in found
    )


def _line(value: str, about: str, shell: str, incomplete: str) -> str:
    """Format one value; bash treats ':' as the end of a word, and fish '=' as part of it."""
    if shell == "bash":
        return shlex.quote(value[incomplete.rfind(":") + 1 :]) + "\n"
    if shell == "zsh":
        return value.replace(":", r"\:") + (f":{about}" if about else "") + "\n"
    option, sign, _ = incomplete.partition("=")
    return (option + sign if sign and option.startswith("--") else "") + value + (f"\t{about}" if about else "") + "\n"


def _add_line(path: Path, line: str) -> None:
    content = path.read_text(errors="surrogateescape") if path.exists() else ""
    if line not in content.splitlines():
        gap = "" if content.endswith("\n") or not content else "\n"
        with path.open("a") as file:
            file.write(f"{gap}{line}\n")


def _known(shell: str) -> str:
    if not shell:
        shell = _detect_shell()
    if shell not in SCRIPTS:
        raise SettingsError(f"There is no completion for '{shell}'; choose bash, zsh or fish.")
    return shell


def _detect_shell() -> str:
    import shellingham

    try:
        name: str = shellingham.detect_shell()[0]
    except shellingham.ShellDetectionFailure:
        name = Path(os.environ.get("SHELL", "")).name
    if name not in SCRIPTS:
        raise SettingsError("Cannot detect the shell; write bash, zsh or fish after the option.")
    return name
