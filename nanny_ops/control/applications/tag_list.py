"""How far the tags of a repository are read, and what they have for one tag.

A registry sends all tags, page by page, and some repositories have 200,000. So only the later versions are kept, and
a reading goes on where the last one has stopped.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Self

from nanny_ops.control.applications import newer_tags

#: The pages from which a list is too long to be read whole each day, if its new tags can be read alone.
LONG = 20
#: How often only the new tags are read before the whole list is read again, since no registry promises an order.
MAX_ADDITIONS = 6


@dataclass(frozen=True, kw_only=True)
class Page:
    """A page of the list of tags."""

    #: Its tags that are versions.
    versions: Sequence[str]
    is_alphabetical: bool
    #: The query of the next page; empty after the last.
    next_query: str

    @classmethod
    def of(cls, tags: list[str], next_query: str) -> Self:
        """Return the page with these tags."""
        return cls(
            versions=[tag for tag in tags if newer_tags.is_version(tag)],
            is_alphabetical=tags in (sorted(tags), sorted(tags, key=str.lower)),
            next_query=next_query,
        )


@dataclass(frozen=True, kw_only=True)
class Reading:
    """The state of a reading, which is stored with the answer."""

    #: The newest later tag of each major version, and a later tag whose suffix has other numbers.
    candidates: list[str] = field(default_factory=list)
    similar: str = ""
    pages: int = 0
    #: The query of the page with which it goes on; empty at the start and at the end.
    next_query: str = ""
    #: In an alphabetical list a new tag may stand anywhere. Others, such as GitHub's, have the new tags at the end.
    is_alphabetical: bool = True
    #: The last release in the list. The very last tag would not do, since that of a pull request may be deleted.
    last_release: str = ""
    #: How often the list was read only from there.
    additions: int = 0

    def resumed(self, size: int) -> "Reading":
        """Return the state with which the next reading begins; ``size`` is the number of tags on a page."""
        if self.next_query:
            return self
        if self.is_alphabetical or self.pages < LONG or not self.last_release or self.additions >= MAX_ADDITIONS:
            return Reading()
        return replace(self, next_query=f"n={size}&last={self.last_release}", additions=self.additions + 1)

    def with_page(self, tag: str, page: Page) -> Self:
        """Return the state after a further page, for the versions after ``tag``."""
        releases = filter(newer_tags.is_release, reversed(page.versions))
        return replace(
            self,
            candidates=newer_tags.candidates(tag, [*self.candidates, *page.versions]),
            similar=newer_tags.similar(tag, [self.similar, *page.versions]),
            pages=self.pages + 1,
            next_query=page.next_query,
            is_alphabetical=self.is_alphabetical and page.is_alphabetical,
            last_release=next(releases, self.last_release),
        )
