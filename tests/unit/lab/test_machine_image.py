"""The import path of the manual's example, which earlier releases had too."""

from nanny_ops.lab import machine_image as released
from nanny_ops.lab.images import machine_image


def test_the_released_path_gives_the_same_function() -> None:
    assert released.machine_image is machine_image.machine_image
