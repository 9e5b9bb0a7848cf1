"""The forms of the console that can lose something, each with the request to the API that does the same."""

import re

#: By the address below ``/console``. ``*`` is an ID; a number in braces stands for one, and a name for a field.
FORMS = {
    "schedules/*/delete": "DELETE schedules/{0}",
    "schedules/*/edit": "PUT schedules/{0}",
    "windows/*/delete": "DELETE windows/{0}",
    "windows/*": "PUT windows/{0}",
    "notifications/*/remove": "DELETE notifications/{0}",
    "notifications/*": "PATCH notifications/{0}",
    "holds/*/remove": "DELETE package-exceptions/{0}",
    "guests/*/include": "DELETE proxmox/guests/{0}/exclusion",
    "cve-acceptances/*/remove": "DELETE cve-acceptances/{0}",
    "saved-copies/*/restore": "POST saved-copies/{0}/restore",
    "settings": "PATCH settings",
    "prunes": "POST prunes",
    "reboots": "POST reboots",
    "orders/*/rollback": "POST patches/{0}/rollback",
    "(orders|playbook-runs)/*/cancel": "POST {0}/{1}/cancel",
    "rollouts/*/(abort|skip-ring)": "POST rollouts/{0}/{1}",
    "maintenances/*/abort": "POST maintenances/{0}/abort?force={force}",
    "(agents|tokens)/*/revoke": "POST {0}/{1}/revoke",
    "signing-keys/*/retire": "POST signing-keys/{0}/retire",
    "users/*/delete": "DELETE users/{0}",
    "users/*/leave": "DELETE teams/{team_id}/members/{0}",
    "users/*/end-left-behind": "POST users/{0}/end-left-behind",
    "users/*": "PATCH users/{0}",
    "account/second-factor/(remove|recovery-codes)": "POST auth/second-factor/{0}",
}
_PATTERNS = {re.compile("/console/" + form.replace("*", "([^/]+)")): request for form, request in FORMS.items()}


def find(address: str) -> tuple[str, tuple[str, ...]] | None:
    """Return the request of a form with the variable parts of its address; None if the form loses nothing."""
    for pattern, request in _PATTERNS.items():
        if match := pattern.fullmatch(address):
            return request, match.groups()
    return None
