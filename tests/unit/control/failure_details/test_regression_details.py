"""The story of a regression claims only what the check knows."""

from datetime import datetime

import pytest

from nanny_ops.control.failure_details import regression_details
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.protocol.regression import Regression

ANY_LOG = "web server or application log"


@pytest.mark.parametrize(("signal", "source"), [("request", ANY_LOG), ("page", ANY_LOG), ("service", "nginx.service")])
def test_a_line_that_may_be_of_an_application_is_not_ascribed_to_its_proxy(
    signal: str, source: str, now: datetime
) -> None:
    symptom = Regression(key="k", signal=signal, subject="shop", service="nginx.service", quote="NameError: TAX")
    known = KnownRegression(symptom=symptom, found_at=now, last_seen_at=now)
    assert regression_details.of(FailureHistory(regressions=[known]), known, "101").log_source == source
