"""What files and directories there are. Every function returns all of it, or raises.

The peers decide where a listing comes from: the under store, or the cached names if the store is
unreachable and they are complete. Paths are those of :func:`ringload.paths.short_path`.
"""

import warnings
from collections.abc import Callable, Iterator
from typing import Any

from ringload.errors import NotFoundError, RingloadError, printable
from ringload.paths import full_path, short_path
from ringload.peers import Peers

#: A file or directory as fsspec describes it.
type Info = dict[str, Any]
#: Gets each page as the peer has sent it.
type OnPage = Callable[[dict[str, Any]], None]

#: Sorts behind every other character.
LAST = "\U0010ffff"
#: In a cursor, between the last path of a page and the id of its snapshot.
SNAPSHOT_MARK = "\x01"
#: How a peer refuses a path that lies above its mounts, among other paths.
ABOVE_MOUNTS = frozenset({"path_not_mounted", "invalid_argument"})
#: How a peer refuses to stat a path that may still be a directory.
NO_FILE = ABOVE_MOUNTS | {"not_found", "ufs_not_found", "forbidden", "ufs_forbidden"}


def file_info(peers: Peers, path: str) -> Info:
    """The version of a file that a read gets now."""
    full = full_path(path)
    owners = peers.readers_of(full)
    minimal = {"Prefer": "return=minimal"}  # A serving thread has that at hand.
    return _file(peers.call("GET", "/v1/files", {"path": full}, peers=owners, headers=minimal))


def info(peers: Peers, path: str) -> Info:
    """A file, or else a directory. :raises NotFoundError: only if it is known to be neither"""
    if path == "":
        _mounts_at(peers, path)  # The root always exists, but the token may be refused.
        return directory(path)
    try:
        return file_info(peers, path)
    except RingloadError as error:
        if error.code not in NO_FILE:
            raise
        if _is_directory(peers, path):
            return directory(path)
        # A bucket is no valid name of a file.
        if error.code == "invalid_argument":
            raise NotFoundError(f"{printable(full_path(path))} does not exist") from error
        raise


def children(peers: Peers, path: str, on_page: OnPage | None = None) -> list[Info]:
    """What lies directly in a directory. Empty for a file, and for a path that does not exist."""
    if path == "":
        return _toward(_mounts_at(peers, path), path)
    try:
        return _listed(peers, path, on_page)
    except RingloadError as error:
        mounts = _mounts_at(peers, path) if error.code in ABOVE_MOUNTS else []
        if not mounts or path in mounts:
            raise
        return _toward(mounts, path)


def descendants(peers: Peers, path: str) -> list[Info] | None:
    """The files at every depth, 1,000 with each request, and the directories that objects mark.

    ``None``: the directory has to be listed level by level. It lies above the stores or above the
    paths of the principal, or the peer is of a release without recursive listings.
    """
    try:
        return _listed(peers, path, None, recursive="true")
    except RingloadError as error:
        if error.code in ABOVE_MOUNTS or error.code == "forbidden":
            return None
        raise


def spanning_page(
    peers: Peers, path: str, after: str, is_cached_only: bool
) -> dict[str, Any] | None:
    """The next files at every depth behind a full path, as the peer has sent them.

    ``None``: the listing of each directory may have other names, or tells what has failed.
    """
    try:
        if not is_cached_only:
            page = _page(peers, path, recursive="true", after=after)
            return page if "walkRoot" in page else None
        page = peers.call("GET", "/v1/files/list", {"root": full_path(f"{path}/"), "after": after})
        return None if page.get("unanswered") else page
    except RingloadError:
        return None


def has_cached(peers: Peers, path: str) -> bool:
    """Whether a file below this directory is cached."""
    prefix = f"{full_path(path)}/"
    query = {"root": prefix, "after": prefix, "limit": 1}
    return bool(peers.call("GET", "/v1/files/list", query)["files"])


def cached(peers: Peers, path: str, is_recursive: bool) -> list[Info]:
    """The cached files below a directory, or the files and directories that they make in it."""
    if path == "":
        return children(peers, path)
    found: dict[str, Info] = {}
    prefix = f"{path}/"
    after: str | None = full_path(prefix)
    while after is not None:
        page = peers.call("GET", "/v1/files/list", {"root": full_path(prefix), "after": after})
        if page.get("unanswered"):
            missing = ", ".join(page["unanswered"])
            text = f"files of {printable(path)} may be missing: the peers {missing} are unreachable"
            warnings.warn(text, RuntimeWarning, stacklevel=2)
        after = page.get("next")
        last, mark, snapshot = (after or "").partition(SNAPSHOT_MARK)
        for file in map(_file, page["files"]):
            first, slash, _rest = file["name"][len(prefix) :].partition("/")
            entry = directory(prefix + first) if slash and not is_recursive else file
            found[entry["name"]] = entry
            # The next page begins behind the directory in which this one ends.
            if entry is not file and last == full_path(file["name"]):
                after = full_path(f"{entry['name']}/{LAST}") + mark + snapshot
    return list(found.values())


def directory(path: str) -> Info:
    return {"name": path, "size": 0, "type": "directory"}


def _file(file: dict[str, Any]) -> Info:
    name = short_path(file["path"])
    if name.endswith("/"):
        return directory(name[:-1])
    return {
        "name": name,
        "size": file["sizeBytes"],
        "type": "file",
        "version": file["version"],
        "mtime": file["mtimeMs"] / 1000,
        **({"live": True} if file.get("isLive") else {}),
    }


def _listed(peers: Peers, path: str, on_page: OnPage | None, **query: object) -> list[Info]:
    found: list[Info] = []
    for page in _pages(peers, path, **query):
        if on_page:
            on_page(page)
        found += entries(page)
    return found


def entries(page: dict[str, Any]) -> list[Info]:
    """The directories and files of a page."""
    return [
        *(directory(short_path(each)) for each in page["directories"]),
        *map(_file, page["files"]),
    ]


def _page(peers: Peers, path: str, **query: object) -> dict[str, Any]:
    # The peer removes one slash at the end, and a name may end with another one: "a/" of "a//b".
    page: dict[str, Any] = peers.call(
        "GET", "/v1/files/children", {"path": f"{full_path(path)}/", **query}
    )
    return page


def _pages(peers: Peers, path: str, **query: object) -> Iterator[dict[str, Any]]:
    try:
        page = _page(peers, path, **query)
    except NotFoundError:
        return
    yield page
    while "next" in page:
        try:
            page = _page(peers, path, **query, after=page["next"])
        except NotFoundError as error:
            # No FileNotFoundError, which callers take for an empty directory.
            raise RingloadError(
                f"cannot list all of {printable(path)}: {error}", error.code
            ) from error
        yield page


def _is_directory(peers: Peers, path: str) -> bool:
    try:
        page = next(_pages(peers, path, limit=1), None)
    except RingloadError as error:
        if error.code in ABOVE_MOUNTS and _mounts_at(peers, path):
            return True
        raise
    if page is None:
        return False
    if entries(page) or "next" in page or "/" not in path:
        return True
    # An empty directory shows only in the listing of its parent, right behind "name." and the like.
    full = full_path(path)
    try:
        beside = _page(peers, path.rpartition("/")[0], limit=1, after=f"{full}.{LAST}")
    except RingloadError as error:
        if error.code in ABOVE_MOUNTS:
            return bool(_mounts_at(peers, path))
        raise
    return full in beside["directories"]


def _mounts_at(peers: Peers, path: str) -> list[str]:
    """The stores at and below a path."""
    listed = peers.call("GET", "/v1/mounts")["mounts"]
    mounts = [short_path(each["path"]) for each in listed]
    return [each for each in mounts if path == "" or f"{each}/".startswith(f"{path}/")]


def _toward(mounts: list[str], path: str) -> list[Info]:
    """The directories in ``path`` that lead to stores. The top has buckets, and other stores."""
    start = len(path) + 1 if path else 0
    names = {
        each if not path and "://" in each else each[:start] + each[start:].partition("/")[0]
        for each in mounts
    }
    return [directory(name) for name in sorted(names)]
