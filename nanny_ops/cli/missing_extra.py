"""What to install where a command needs a library that this installation does not have."""

from types import TracebackType

#: Layers of the package, and the extra that installs the libraries they import.
EXTRAS = {"lab": "lab", "control": "control", "agent": "agent", "helper": "agent", "machine": "agent"}


def advice(error: ModuleNotFoundError, extra: str) -> str:
    """Name the extra that installs the missing library: that of the layer which imported it, else ``extra``.

    Re-raises the error if a module of this package is missing, which no extra would install.
    """
    if (error.name or "nanny_ops").partition(".")[0] == "nanny_ops":
        raise error
    extra = _required_extra(error.__traceback__) or extra
    return f"needs the Python package '{error.name}': pip install 'nanny-ops[{extra}]'"


def _required_extra(trace: TracebackType | None) -> str:
    """Return the extra of the outermost layer in a traceback, as it includes those below; empty if there is none."""
    while trace is not None:
        package, _, rest = str(trace.tb_frame.f_globals.get("__name__")).partition(".")
        if package == "nanny_ops" and (found := EXTRAS.get(rest.partition(".")[0])):
            return found
        trace = trace.tb_next
    return ""
