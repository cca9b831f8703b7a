"""The result of a listing or an index query."""

from typing import Any


class Names(list[str]):
    """A list of keys or buckets."""

    is_partial: bool = False
    """Whether most primary replicas of some keys were unavailable, which only a call with `pr=1` accepts.

    Names may then be missing, or deleted.
    """


def names_of(page: dict[str, Any], field: str) -> Names:
    names = Names(page[field])
    names.is_partial = bool(page.get("partial"))
    return names
