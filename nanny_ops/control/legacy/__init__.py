"""The dialect of NannyAgent 0.0.15, translated for the services that all agents use.

These agents send no result of a reboot; :mod:`~nanny_ops.control.legacy.reboot` derives one from uptimes.

No lower layer imports this package: the app gives it to the API as its
:class:`~nanny_ops.control.state.Translator`. What these agents can do is stated in
:mod:`nanny_ops.control.agents.capability`.
"""

from nanny_ops.control.legacy.action import answer_action as answer_action
from nanny_ops.control.legacy.action import read_action as read_action
from nanny_ops.control.legacy.event import greeting as greeting
from nanny_ops.control.legacy.event import is_older_agent as is_older_agent
from nanny_ops.control.legacy.event import may_repeat as may_repeat
from nanny_ops.control.legacy.event import rename_fields as rename_fields
from nanny_ops.control.legacy.event import to_event as to_event
from nanny_ops.control.legacy.investigation import read_turn as read_turn
from nanny_ops.control.legacy.investigation import write_step as write_step
from nanny_ops.control.legacy.reboot import complete_confirmed as complete_confirmed
from nanny_ops.control.legacy.reboot import observe_uptimes as observe_uptimes
