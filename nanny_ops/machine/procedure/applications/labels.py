"""The labels that nanny-ops reads: those that leave a container out, and those in which an image names its version."""

from nanny_ops.protocol import image_label

OWN = "nanny-ops.update"
WATCHTOWER, MONITOR_ONLY = "com.centurylinklabs.watchtower.enable", "com.centurylinklabs.watchtower.monitor-only"
#: Watchtower reads its labels with Go's ``strconv.ParseBool``, and ignores any other value.
_TRUE, _FALSE = ("1", "t", "true"), ("0", "f", "false")

#: The part of a template of ``docker image inspect`` that prints the labels of :mod:`image_label` that an image has.
#: Each is cut after one character too many, so that it is still known as too long.
TEMPLATE = (
    '{{"{"}}{{with index . "Config"}}{{range $key, $value := index . "Labels"}}{{if eq $key '
    + " ".join(f'"{key}"' for key in image_label.KEYS)
    + '}}{{json $key}}:{{json (printf "%.'
    + str(image_label.MAX_LINK + 1)
    + 's" $value)}},{{end}}{{end}}{{end}}"":""}'
)


def opt_out(own: str, watchtower: str, monitor_only: str) -> str:
    """Return the key of ``WHY_LEFT`` for the values of a container's labels; empty if it may be updated.

    Our own label goes first, for those who have kept Watchtower away so that nanny-ops updates the container. Any
    value of it but a yes leaves the container, since a misspelt no must not update it.
    """
    if own:
        return "" if own.lower() in (*_TRUE, "yes", "on") else "label"
    if watchtower.lower() in _FALSE:
        return "watchtower_label"
    return "monitor_only" if monitor_only.lower() in _TRUE else ""
