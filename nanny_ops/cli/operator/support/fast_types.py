"""Fast parsing of command-line values: no library is loaded for values that need no conversion."""

from typing import Any

from nanny_ops.cli.operator.support import completion
from nanny_ops.cli.operator.support.duration import Duration


class FastConverter:
    """Passes simple values through; for others pydantic is loaded, which takes 0.2 s."""

    def __init__(self, param: Any) -> None:
        """Initialize with the parameter whose values to convert."""
        self._kind, self._info = param.type_descriptor.annotation, param.type_descriptor.parameter_info
        self._thorough = param.get_runtime_param

    def get_converter(self) -> "FastConverter":
        """Return the converter, as Typer expects."""
        return self

    def coerce(self, value: Any, param: Any, ctx: Any) -> Any:
        """Return a value converted for its command. Raises BadParameter."""
        is_multiple = param.multiple or param.nargs == -1
        if value is None:
            return () if is_multiple else None
        if isinstance(self._info.parser, Duration):
            return self._info.parser(value)
        if self._info.parser is None:
            if is_multiple and self._kind == list[str] and isinstance(value, list | tuple) and _are_texts(value):
                return list(value)
            if not is_multiple and self._kind is str and isinstance(value, str):
                return value
            if not is_multiple and self._kind in {int, float} and (number := self._number(value)) is not None:
                return number
        return self._thorough().coerce(value, param=param, ctx=ctx)

    def _number(self, value: Any) -> int | float | None:
        """Return a number within its bounds, None for all else."""
        if self._kind is int and isinstance(value, str) and value.isascii() and value.isdigit() and len(value) < 16:
            value = int(value)
        low, high = self._info.min, self._info.max
        is_valid = type(value) is self._kind and (low is None or value >= low) and (high is None or value <= high)
        return value if is_valid else None


def with_fast_types(params: list[Any]) -> list[Any]:
    """Return parameters of Typer with fast conversion, and with completion from the control plane if a shell asks."""
    for param in params:
        if not isinstance(getattr(param.get_runtime_param, "__self__", None), FastConverter):
            param.get_runtime_param = FastConverter(param).get_converter
        if completion.is_requested() and not isinstance(param.shell_complete, completion.Values):
            param.shell_complete = completion.Values(param)
    return params


def _are_texts(values: list[Any] | tuple[Any, ...]) -> bool:
    return all(isinstance(item, str) for item in values)
