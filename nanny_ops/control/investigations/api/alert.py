"""The webhook for Prometheus Alertmanager."""

import structlog

from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.investigations import alert as investigation_alert
from nanny_ops.control.state import Control
from nanny_ops.protocol.views.alert import AlertNotification, AlertResults

router = Router(tags=["investigations"])
log = structlog.get_logger()


@router.post("/api/alerts", responses={403: {"description": "The role does not allow it"}})
async def ingest_alerts(body: AlertNotification, person: AsPerson, control: Control) -> AlertResults:
    """Start an investigation for each firing alert of Alertmanager; needs the role operator."""
    targets, now = await control.database.read(lambda tx: investigation_alert.find_targets(tx, person)), control.clock()
    results = await control.database.write(
        lambda tx: [
            investigation_alert.receive(tx, person, alert, targets, control.settings, now) for alert in body.alerts
        ]
    )
    for result in results:  # Alertmanager does not show the response
        log.info("alert received", **vars(result))
    return AlertResults(items=results)
