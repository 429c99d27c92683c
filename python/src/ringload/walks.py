"""The levels of one walk. Small directories come from pages that span many of them.

A peer says where such a page has exactly the names that each directory would list (``walkRoot``).
The rules are those of a FUSE mount: each small directory pays a share of a page, so large
directories and short walks fetch none. Outside snapshots nothing reports changes here, so a page is
used for only as long as a mount may take to show one.
"""

import time
from bisect import bisect_right
from dataclasses import dataclass
from typing import Any

from ringload import listing
from ringload.chosen import Snapshots
from ringload.listing import Info
from ringload.paths import full_path, short_path
from ringload.peers import Peers

MAX_AGE_SECONDS = 1.0
_PAGE_COUNT = 1000
_KEPT_COUNT = 4
#: In directories. The names of a full page count as many again.
_PRICE = 16
#: After a page that was dropped unused, and after one that has failed.
_UNUSED_PRICE = 8 * _PRICE
_FAILED_PRICE = 4096


@dataclass
class _Page:
    """The files below ``root`` behind ``after``, up to ``end``. All are full paths."""

    root: str
    after: str
    end: str | None
    files: list[dict[str, Any]]
    asked_at: float
    was_used: bool = False

    def has_all(self, prefix: str) -> bool:
        is_behind = self.end is None or (prefix < self.end and not self.end.startswith(prefix))
        return self.after <= prefix and is_behind

    def level(self, prefix: str) -> list[Info]:
        files = []
        directories: dict[str, None] = {}
        for file in self.files[bisect_right(self.files, prefix, key=lambda each: each["path"]) :]:
            if not file["path"].startswith(prefix):
                break
            first, slash, _rest = file["path"][len(prefix) :].partition("/")
            if slash:
                directories[prefix + first] = None
            else:
                files.append(file)
        return listing.entries({"directories": directories, "files": files})


class Walk:
    """Lists the directories at and below ``top``, best in the order of their names.

    :param snapshots: those that all levels show; ``None``: each shows the current one
    """

    def __init__(
        self, peers: Peers, top: str, is_cached_only: bool, snapshots: Snapshots | None = None
    ) -> None:
        self._peers = peers
        self._snapshots = snapshots
        self._top = top
        self._is_cached_only = is_cached_only
        #: The directory whose pages have the one that was listed last.
        self._root: str | None = None
        self._pages: list[_Page] = []
        # So the fourth directory gets the first page.
        self._credit: float = _PRICE - 3

    def children(self, path: str) -> list[Info]:
        """As :func:`listing.children`, or :func:`listing.cached` for one level."""
        if self._snapshots:
            self._peers = self._snapshots.for_levels([path])
        # Only a peer can tell why a directory has no names.
        found = self._from_pages(path) or self._ask(path)
        if self._root is not None and len(found) <= _PAGE_COUNT / 4:
            self._credit = min(_PRICE, self._credit + 1 + _PRICE * len(found) / _PAGE_COUNT)
        return found

    def _ask(self, path: str) -> list[Info]:
        if not self._is_cached_only:
            return listing.children(self._peers, path, self._note_root)
        if path and not self._is_in_root(path):
            self._root = full_path(path)
        return listing.cached(self._peers, path, False)

    def _note_root(self, page: dict[str, Any]) -> None:
        self._root = page.get("walkRoot")
        if self._top and self._is_in_root(self._top):
            self._root = full_path(self._top)

    def _is_in_root(self, path: str) -> bool:
        return self._root is not None and f"{full_path(path)}/".startswith(f"{self._root}/")

    def _from_pages(self, path: str) -> list[Info]:
        # No page has the ids of the snapshots.
        if self._root is None or not self._is_in_root(path) or path.endswith("/.snapshot"):
            return []
        prefix = f"{full_path(path)}/"
        oldest = time.monotonic() - MAX_AGE_SECONDS
        kept = (each for each in self._pages if each.root == self._root and each.asked_at > oldest)
        page = next((each for each in kept if each.has_all(prefix)), None)
        if page is None and self._credit >= _PRICE:
            page = self._fetch(self._root, prefix)
        if page is None or not page.has_all(prefix):
            return []
        page.was_used = True
        return page.level(prefix)

    def _fetch(self, root: str, after: str) -> _Page | None:
        self._credit -= _PRICE
        asked_at = time.monotonic()
        found = listing.spanning_page(self._peers, short_path(root), after, self._is_cached_only)
        if found is None:
            self._credit = -_FAILED_PRICE
            return None
        self._pages.insert(0, _Page(root, after, found.get("next"), found["files"], asked_at))
        if len(self._pages) > _KEPT_COUNT and not self._pages.pop().was_used:
            self._credit -= _UNUSED_PRICE
        return self._pages[0]
