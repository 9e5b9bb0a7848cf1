from nanny_ops.control.assistant import intent, registry
from nanny_ops.control.assistant.call_arguments import MUTATING_TOOLS


def test_the_table_reaches_every_tool_but_the_changes_with_arguments_that_it_takes() -> None:
    assert {tool for entry in intent.INTENTS for tool in entry.tools} == set(registry.TOOLS) - set(MUTATING_TOOLS)
    for entry in intent.INTENTS:
        assert bool(entry.tools) != (entry.reply in {*intent.REPLIES, *intent.REFUSALS})
        assert all(entry.arguments.keys() <= registry.find(tool).arguments.model_fields.keys() for tool in entry.tools)


def test_only_near_misses_are_corrected() -> None:
    assert [intent.correct_spelling(word) for word in ("secuirty", "snapshts", "weather")] == [
        "security",
        "snapshots",
        "weather",
    ]
