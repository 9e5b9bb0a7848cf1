"""Print the mutants of the safeguards in the current folder's tree as JSON. It runs in mutmut's environment.

mutmut's own run copies the whole package, and also mutates each sentence and argument. So only its operators for
conditions are used. It fixes the condition of ``a if b else c`` alone; here that operator gets every condition.
"""

import json
import re
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict
from itertools import accumulate
from pathlib import Path

import libcst as cst
from libcst.metadata import MetadataWrapper, PositionProvider
from mutmut.mutation import mutators

from benchmarks._mutants import scope
from benchmarks._mutants.mutant import Kind, Mutant

#: The names of the functions that are called for their exception alone.
CHECK = re.compile(r"(^|[._])(check|require|refuse|permit|allow|await|own|before)(_\w+)?$")
#: A kind, the expression, its replacement, and the truth that this always has.
Change = tuple[Kind, cst.CSTNode, cst.CSTNode, bool | None]
code_of = cst.Module([]).code_for_node


def fixed(node: cst.BaseExpression, truth: bool) -> Change:
    """Return the change that makes a condition always true, or always false."""
    never, always = mutators.operator_if_exp(cst.IfExp(test=node, body=cst.Name("_"), orelse=cst.Name("_")))
    return Kind.CONDITION, node, (always if truth else never).test, truth


def is_wording(node: cst.CSTNode) -> bool:
    """Return whether an expression only builds a sentence, or chooses between two."""
    if isinstance(node, cst.IfExp):
        return is_wording(node.body) and is_wording(node.orelse)
    return isinstance(node, cst.BaseString) and " " in code_of(node)


def is_default(node: cst.BooleanOperation) -> bool:
    """Return whether an expression only supplies a default, as ``rows or []`` does."""
    return isinstance(node.right, cst.List | cst.Dict | cst.Tuple | cst.BaseString | cst.BaseNumber)


def losses_of(node: cst.CSTNode) -> Iterator[Change]:
    """Yield the changes by which a node loses a condition or a check."""
    match node:
        case cst.If(test=test) | cst.IfExp(test=test) | cst.CompIf(test=test) | cst.Return(cst.Comparison() as test):
            if isinstance(test, cst.BooleanOperation):  # the loss of each operand covers the other truth
                yield fixed(test, isinstance(test.operator, cst.Or))
            else:
                yield from (fixed(test, True), fixed(test, False))
        case cst.While(test=test) if code_of(test) != "True":
            yield fixed(test, False)
        case cst.BooleanOperation(operator=operator) if not is_default(node):
            for operand in (node.left, node.right):
                if type(getattr(operand, "operator", None)) is not type(operator):
                    yield fixed(operand, isinstance(operator, cst.And))
        case cst.Expr(cst.Call() as call) if CHECK.search(code_of(call.func)):
            yield Kind.CHECK, call, cst.Name("None"), False


def swaps_of(node: cst.CSTNode) -> Iterator[Change]:
    """Yield the changes of a node's operator."""
    match node:
        case cst.BooleanOperation() if not is_default(node):
            yield from ((Kind.OPERATOR, node, new, None) for new in mutators.operator_swap_op(node))
        case cst.UnaryOperation(operator=cst.Not()):
            yield from ((Kind.OPERATOR, node, new, None) for new in mutators.operator_remove_unary_ops(node))
        case cst.Comparison(comparisons=targets):
            for target in targets:
                keywords = [target.with_changes(operator=new) for new in mutators.operator_keywords(target.operator)]
                for new in (*mutators.operator_swap_op(target), *keywords):
                    yield Kind.OPERATOR, node, node.deep_replace(target, new), None
        case cst.Name("True" | "False"):
            yield from ((Kind.OPERATOR, node, new, None) for new in mutators.operator_name(node))


def nodes_in(node: cst.CSTNode, names: set[str], function: str = "") -> Iterator[tuple[str, cst.CSTNode]]:
    """Yield the nodes in the bodies of some functions, each with the name of the outermost."""
    if isinstance(node, cst.FunctionDef):
        if function or node.name.value in names:
            yield from nodes_in(node.body, names, function or node.name.value)
    elif not is_wording(node) and not isinstance(node, cst.Assert | cst.MatchPattern):
        if function:
            yield function, node
        for child in node.children:
            yield from nodes_in(child, names, function)


def mutants_of(path: str, names: set[str]) -> Iterator[Mutant]:
    """Yield the mutants of some functions of a file."""
    source = Path("nanny_ops", path).read_text()
    wrapper = MetadataWrapper(cst.parse_module(source), unsafe_skip_copy=True)
    places = wrapper.resolve(PositionProvider)
    line_starts = [0, *accumulate(len(line) + 1 for line in source.split("\n"))]
    seen: Counter[tuple[str, str]] = Counter()
    for function, parent in nodes_in(wrapper.module, names):
        for kind, node, new, truth in (*losses_of(parent), *swaps_of(parent)):
            place = places[node]
            start, end = (line_starts[point.line - 1] + point.column for point in (place.start, place.end))
            change = " ".join(f"{source[start:end]} -> {code_of(new) if truth is None else truth}".split())
            seen[function, change] += 1
            if seen[function, change] > 1:
                change += f" ({seen[function, change]})"
            yield Mutant(
                kind=kind,
                path=path,
                function=function,
                line=place.start.line,
                start=start,
                end=end,
                replacement=code_of(new),
                fixed=truth,
                change=change,
            )


if __name__ == "__main__":
    chosen = [(path, names) for path, names in scope.functions(Path()).items() if path.startswith(tuple(sys.argv[1:]))]
    json.dump([asdict(mutant) for path, names in chosen for mutant in mutants_of(path, names)], sys.stdout)
