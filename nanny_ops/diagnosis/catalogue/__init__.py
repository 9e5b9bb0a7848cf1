"""The catalogue of read-only commands: a command line is parsed into it, or refused."""

from nanny_ops.diagnosis.catalogue.entry import summary
from nanny_ops.diagnosis.catalogue.parser import omissions, parse
from nanny_ops.diagnosis.catalogue.pipeline import Pipeline

__all__ = ["Pipeline", "omissions", "parse", "summary"]
