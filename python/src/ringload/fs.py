"""``fsspec.filesystem("ringload", peer=…)``: the stores as a file system to read from.

Paths are ``bucket/key`` for S3, or ``scheme://…`` of any store. A file is asked for at
its owner, the peer that has it on its disk. A file that is not cached is read through.

fsspec's own ``walk``, ``find``, ``exists``, ``isdir``, ``isfile`` and ``expand_path`` take every
error for "there is no such file". Those here do so only for a file that is missing.

One call gets one snapshot of a published directory.
"""

import os
import re
from base64 import urlsafe_b64encode
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime
from glob import has_magic
from typing import Any, Self
from urllib.parse import quote

import urllib3
from fsspec import AbstractFileSystem
from fsspec.spec import AbstractBufferedFile

from ringload import listing
from ringload.batch import Wanted, read_versions
from ringload.chosen import Snapshots
from ringload.errors import ChangedError, NotFoundError, RingloadError, printable
from ringload.holds import Hold, holds_on, note_read
from ringload.listing import Info
from ringload.paths import full_path, short_path
from ringload.patience import Patience
from ringload.peers import Peers
from ringload.read_ahead import LEAST_BYTES, ReadAhead
from ringload.walks import Walk

_GONE = ("ufs_not_found", "snapshot_lost")


class _Environment:
    """fsspec reuses an instance for the same arguments. These variables count as arguments."""

    def __get__(self, *_: object) -> list[str | None]:
        return [os.environ.get(f"RINGLOAD_{name}") for name in ("PEER", "TOKEN", "CA_FILE")]


class RingloadFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """Read-only. ``peer``, ``token`` and ``ca_file`` are those of :class:`ringload.peers.Peers`.

    :param cached_only: listings have only the files that are cached, and never need the under
        store. ``ls``, ``walk``, ``find``, ``glob`` and ``du`` take it, too.
    """

    protocol = "ringload"
    root_marker = ""
    _environment = _Environment()
    _extra_tokenize_attributes = ("_environment",)

    def __init__(
        self,
        peer: str | Sequence[str] | None = None,
        token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        cached_only: bool = False,
        **options: Any,
    ) -> None:
        super().__init__(peer=peer, token=token, ca_file=ca_file, **options)
        self.peers = Peers(peer, token, ca_file)
        self.cached_only = cached_only

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(each) for each in path]
        return short_path(str(path).removeprefix("ringload://")).strip("/")

    def info(self, path: str, **options: Any) -> Info:
        """Size, type, version and time of a file; a directory has only a name."""
        path = self._strip_protocol(path)
        if self._is_cached_only(options) and path and listing.has_cached(self.peers, path):
            return listing.directory(path)
        return listing.info(self.peers, path)

    def exists(self, path: str, **options: Any) -> bool:
        return self._type_of(path, options) is not None

    def isdir(self, path: str) -> bool:
        return self._type_of(path, {}) == "directory"

    def isfile(self, path: str) -> bool:
        return self._type_of(path, {}) == "file"

    def _type_of(self, path: str, options: dict[str, Any]) -> str | None:
        try:
            return str(self.info(path, **options)["type"])
        except NotFoundError:
            return None

    def modified(self, path: str) -> datetime:
        """When a file was changed. The beginning of 1970 if its store does not say."""
        return datetime.fromtimestamp(self._file_info(path)["mtime"], UTC)

    def ukey(self, path: str) -> str:
        """Changes with the content."""
        return str(self._file_info(path)["version"])

    def _file_info(self, path: str) -> Info:
        info = listing.info(self.peers, self._strip_protocol(path))
        if info["type"] == "directory":
            raise IsADirectoryError(f"{printable(path)} is a directory")
        return info

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        """The files and directories of a directory, or the file itself."""
        path = self._strip_protocol(path)
        found = _in_order(Walk(self.peers, path, self._is_cached_only(options)).children(path))
        if not found and (info := self.info(path, **options))["type"] == "file":
            found = [info]
        return found if detail else [each["name"] for each in found]

    def _is_cached_only(self, options: dict[str, Any]) -> bool:
        return bool(options.get("cached_only", self.cached_only))

    def walk(
        self,
        path: str,
        maxdepth: int | None = None,
        topdown: bool = True,
        on_error: str | Callable[[OSError], object] = "raise",
        detail: bool = False,
        **options: Any,
    ) -> Iterator[tuple[str, Any, Any]]:
        """As ``os.walk``, but a directory that cannot be listed raises, unless ``on_error`` is
        ``"omit"`` or a function. A path that does not exist has nothing in it."""
        _check_depth(maxdepth)
        top = self._strip_protocol(path)
        snapshots = Snapshots.of(self.peers, holds=True)
        walk = Walk(self.peers, top, self._is_cached_only(options), snapshots)

        def visit(name: str, depth: int) -> Iterator[tuple[str, Any, Any]]:
            try:
                found = _in_order(walk.children(name))
                if not found and depth == 1:
                    if (kind := self._type_of(name, options)) is None:
                        return
                    found = [self.info(name)] if kind == "file" else []
            except OSError as error:
                if callable(on_error):
                    on_error(error)
                elif on_error != "omit":
                    raise
                return
            start = len(name) + 1 if name else 0
            below = {each["name"][start:]: each for each in found if each["type"] == "directory"}
            files = {each["name"][start:]: each for each in found if each["type"] == "file"}
            level = (name, below, files) if detail else (name, list(below), list(files))
            if topdown:
                yield level
            if depth != maxdepth:
                # The caller may have removed directories from the level.
                for each in level[1]:
                    yield from visit(below[each]["name"], depth + 1)
            if not topdown:
                yield level

        return visit(top, 1)

    def find(
        self,
        path: str,
        maxdepth: int | None = None,
        withdirs: bool = False,
        detail: bool = False,
        **options: Any,
    ) -> Any:
        """The files at every depth below a directory, or the file itself."""
        path = self._strip_protocol(path)
        below = self._descendants(path, withdirs, options) if maxdepth is None else None
        if not below:
            levels = self.walk(path, maxdepth, detail=True, **options)
            below = []
            for name, directories, files in levels:
                if name and "" not in files:
                    below.append(listing.directory(name))
                below += [*directories.values(), *files.values()]
        elif withdirs:
            below += map(listing.directory, _directories_of(path, below))
        # A key may be a file and a directory at once. It is not lost as a file.
        found = {each["name"]: each for each in below if withdirs and each["type"] == "directory"}
        found |= {each["name"]: each for each in below if each["type"] == "file"}
        return {name: found[name] for name in sorted(found)} if detail else sorted(found)

    def _descendants(self, path: str, withdirs: bool, options: dict[str, Any]) -> list[Info] | None:
        """All that is below a directory by few requests. Nothing if ``walk`` has to find it."""
        if path == "" or "on_error" in options:
            return None
        if self._is_cached_only(options):
            return listing.cached(self.peers, path, True)
        # No file leads to an empty directory of a file system.
        if withdirs and path.startswith("file://"):
            return None
        return listing.descendants(self.peers, path)

    def du(
        self,
        path: str,
        total: bool = True,
        maxdepth: int | None = None,
        withdirs: bool = False,
        **options: Any,
    ) -> Any:
        """The bytes of the files below a directory, from its listing."""
        found = self.find(path, maxdepth, withdirs, detail=True, **options)
        if not found:
            self.info(path, **options)
        sizes = {name: info["size"] for name, info in found.items()}
        return sum(sizes.values()) if total else sizes

    def expand_path(
        self, path: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any
    ) -> list[str]:
        """The paths that names and patterns stand for.

        :raises FileNotFoundError: a pattern or, with ``recursive``, a name stands for nothing
        """
        expanded = self._expand(path, recursive, maxdepth, options)
        for name, kind in expanded.items():
            if kind == "missing":
                raise NotFoundError(f"nothing matches {printable(name)}")
        return sorted(expanded)

    def _expand(
        self, path: Any, recursive: bool, maxdepth: int | None, options: dict[str, Any]
    ) -> dict[str, str]:
        """By name: ``file``, ``directory``, ``missing``, or ``named`` if it was not looked up."""
        _check_depth(maxdepth)
        expanded: dict[str, str] = {}
        for given in [path] if isinstance(path, (str, os.PathLike)) else path:
            name = self._strip_protocol(given)
            if self._is_pattern(name):
                # The glob of older versions of fsspec has no such argument.
                limit = {} if maxdepth is None else {"maxdepth": maxdepth}
                found = self.glob(name, detail=True, **limit, **options)
                depth = None if maxdepth is None else maxdepth - 1
                tops = [top for top, info in found.items() if info["type"] == "directory"]
                for top in tops if recursive and depth != 0 else []:
                    found |= self.find(top, depth, withdirs=True, detail=True, **options)
            elif recursive:
                found = self.find(name, maxdepth, withdirs=True, detail=True, **options)
            else:
                found = {name: {"type": "named"}}
            expanded |= {each: info["type"] for each, info in found.items()} or {name: "missing"}
        return expanded

    def _is_pattern(self, name: str) -> bool:
        """The name of a file may have ``[`` or ``*`` in it. It then stands for that file."""
        if not has_magic(name):
            return False
        try:
            listing.file_info(self.peers, name)
        except RingloadError as error:
            # With cached_only, listings work without the store.
            if error.code in listing.NO_FILE or self.cached_only:
                return True
            raise
        return False

    def cat_file(
        self, path: str, start: int | None = None, end: int | None = None, **_: Any
    ) -> bytes:
        """The bytes of a file, or the part of them that ``[start:end]`` would be."""
        path = self._strip_protocol(path)
        if not _needs_size(start, end):
            return self._read(path, start or 0, end, None)
        info = self._file_info(path)
        start, end, _step = slice(start, end).indices(info["size"])
        return self._read(path, start, end, info) if start < end else b""

    def cat(
        self, path: Any, recursive: bool = False, on_error: str = "raise", **options: Any
    ) -> Any:
        """The bytes of one file, or of many by path: many are read by few requests."""
        start, end = options.pop("start", None), options.pop("end", None)
        fixed = self._on_one_snapshot(path, recursive, holds=False)
        expanded = fixed._expand(path, recursive, options.pop("maxdepth", None), options)
        paths = sorted(name for name, kind in expanded.items() if kind != "directory")
        if isinstance(path, (str, os.PathLike)) and paths == [self._strip_protocol(path)]:
            return fixed.cat_file(paths[0], start, end)
        results = fixed.cat_ranges(paths, start, end, on_error=on_error)
        return {
            name: result
            for name, result in zip(paths, results, strict=True)
            if on_error != "omit" or isinstance(result, bytes)
        }

    def get(
        self, rpath: Any, lpath: Any, recursive: bool = False, *more: Any, **options: Any
    ) -> Any:
        """Saves files on the local disk. Those of a published directory are of one snapshot."""
        fixed = self._on_one_snapshot(rpath, recursive, holds=True)
        return AbstractFileSystem.get(fixed, rpath, lpath, recursive, *more, **options)

    def _on_one_snapshot(self, path: Any, recursive: bool, holds: bool) -> Self:
        """This file system for one call that lists and reads these names and patterns."""
        given = [path] if isinstance(path, (str, os.PathLike)) else path
        names = [self._strip_protocol(each) for each in given]
        has_trees = recursive or any(map(has_magic, names))
        if not has_trees and len(names) < 2:
            return self
        snapshots = Snapshots.of(self.peers, holds)
        tops = (re.sub(r"/[^/]*[*?\[].*", "", each) for each in names)
        chosen = snapshots.for_trees(tops) if has_trees else snapshots.for_files(names)
        # `copy` would return this instance, which fsspec keeps for its arguments.
        fixed: Self = object.__new__(type(self))
        fixed.__dict__.update(vars(self), peers=chosen)
        return fixed

    def cat_ranges(
        self,
        paths: list[str],
        starts: Any,
        ends: Any,
        max_gap: int | None = None,
        on_error: str = "return",
        **options: Any,
    ) -> list[Any]:
        """Parts of many files by few requests. The parts of one file are of one version."""
        if isinstance(paths, str):
            raise TypeError(f"paths must be a list, not the text {paths!r}")
        if on_error not in ("raise", "return", "omit"):
            raise ValueError(f"on_error {on_error!r} must be 'raise', 'return' or 'omit'")
        names = [self._strip_protocol(path) for path in paths]
        ranges = list(zip(names, _each(starts, len(names)), _each(ends, len(names)), strict=True))
        versions: dict[str, str] = {}
        sizes: dict[str, int] = {}

        def size_of(name: str) -> int:
            if name not in sizes:
                info = self._file_info(name)
                if versions.setdefault(full_path(name), info["version"]) != info["version"]:
                    raise ChangedError(f"{printable(name)} has changed while its parts were read")
                sizes[name] = info["size"]
            return sizes[name]

        results: list[bytes | OSError] = [b""] * len(ranges)
        wanted: dict[int, Wanted] = {}
        for index, (name, start, end) in enumerate(ranges):
            try:
                if _needs_size(start, end):
                    start, end, _step = slice(start, end).indices(size_of(name))
                if not start and end is None:
                    wanted[index] = name
                elif end is None or end > (start or 0):
                    wanted[index] = (name, start or 0, None if end is None else end - (start or 0))
            except OSError as error:
                results[index] = error
        found = read_versions(self.peers, list(wanted.values()), versions)
        for index, result in zip(wanted, found, strict=True):
            results[index] = result
        for each in results:
            if on_error == "raise" and isinstance(each, OSError):
                raise each
        return results

    def _open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        cache_options: dict[str, Any] | None = None,
        **options: Any,
    ) -> RingloadFile:
        if mode != "rb":
            raise NotImplementedError(f"mode {mode!r}: files are written to the under store")
        # An open file that was pickled is opened again with these options.
        version = options.get("version")
        info = self._file_info(path) if version is None else self._info_of_version(path, version)
        options["version"] = info["version"]
        options["live"] = info.get("live", False)
        # A size that the caller took from a listing may be that of another version.
        options["size"] = info["size"]
        size = block_size or "default"
        is_own = options.get("cache_type", ReadAhead.name) == ReadAhead.name
        if is_own:
            options["cache_type"] = "none"
        file = RingloadFile(self, path, mode, size, cache_options=cache_options, **options)
        if is_own:
            file.cache = ReadAhead(file.blocksize, file._fetch_range, file.size)
        file.details = info
        file._holds = holds_on(self.peers, [path])
        return file

    def _info_of_version(self, path: str, version: str) -> Info:
        """The file if it has this version, or else that of the newest snapshot which has it."""
        full = full_path(path)

        def names() -> Iterator[str]:
            yield path
            for each in self.peers.call("GET", "/v1/snapshots", {"path": full})["snapshots"][::-1]:
                yield short_path(each["path"] + full.removeprefix(each["root"]))

        for name in names():
            try:
                info = listing.file_info(self.peers, name)
            except RingloadError as error:
                if error.code not in _GONE:
                    raise
            else:
                if info["version"] == version:
                    return info
        raise ChangedError(f"{printable(path)} has changed since it was opened")

    def _read(self, path: str, start: int, end: int | None, info: Info | None) -> bytes:
        """Bytes of one version. What is left of a broken response is asked for elsewhere.

        :param info: of the version. Default: the one that the first response has
        """
        full = full_path(path)
        note_read(self.peers, [full])
        tag = None if info is None else _entity_tag(info["version"])
        pieces: list[bytes] = []
        patience = Patience()
        while end is None or start < end:
            headers = {"Accept": "application/octet-stream"}
            if start or end is not None:
                headers["Range"] = f"bytes={start}-{'' if end is None else end - 1}"
            if tag:
                headers["If-Match"] = tag
            if info and info.get("live"):
                # Otherwise each read would ask the store for the version.
                version = urlsafe_b64encode(info["version"].encode()).decode().rstrip("=")
                headers["X-Ringload-Opened"] = f"{info['size']} 0 {version}"
            owners = self.peers.readers_of(full)
            try:
                peer, response = self.peers.open(
                    "GET", "/v1/files/content", {"path": full}, peers=owners, headers=headers
                )
            except RingloadError as error:
                if error.code == "range_not_satisfiable":
                    break
                if error.code == "conflict":
                    raise ChangedError(
                        f"{printable(path)} has changed since it was opened"
                    ) from error
                raise
            if "Range" in headers and response.status != 206:
                response.close()
                raise RingloadError(
                    f"{peer} has ignored the range of {printable(path)}", "peer_unreachable"
                )
            tag = response.headers.get("ETag")
            came = start
            try:
                for piece in response.stream(1 << 20):
                    start += len(piece)
                    pieces.append(piece)
                break
            except urllib3.exceptions.HTTPError as error:
                response.close()
                failure = self.peers.broken(peer, error)
                if came < start:
                    patience = Patience()
                elif not patience.waits():
                    raise failure from error
        return b"".join(pieces)


class RingloadFile(AbstractBufferedFile):  # type: ignore[misc]
    """An open file. It has a :class:`ReadAhead`, unless ``cache_type`` names a cache of fsspec.

    It gives the bytes of the version that was opened, as long as its path or a snapshot has that
    version. Otherwise it raises :class:`ChangedError`.
    """

    fs: RingloadFileSystem
    #: The name under which the version is read, once a read has failed.
    _source: str | None = None
    _holds: Sequence[Hold] = ()

    def close(self) -> None:
        self._holds = ()
        super().close()

    def readuntil(self, char: bytes = b"\n", blocks: int | None = None) -> bytes:
        """fsspec would read a whole block for each line. It finds no text that spans two."""
        if blocks is None and len(char) == 1 and isinstance(self.cache, ReadAhead):
            blocks = LEAST_BYTES
        return bytes(super().readuntil(char, blocks))

    def _fetch_range(self, start: int, end: int) -> bytes:
        version = self.kwargs["version"]
        info = {"version": version, "size": self.size, "live": self.kwargs.get("live")}
        while True:
            name = self._source or self.path
            try:
                return self.fs._read(name, start, min(end, self.size), info)
            except RingloadError as error:
                if not isinstance(error, ChangedError) and error.code not in _GONE:
                    raise
                try:
                    self._source = self.fs._info_of_version(self.path, version)["name"]
                except ChangedError:
                    if name == self.path:
                        raise error from None
                    raise
                if self._source == name:
                    raise
                self._holds = holds_on(self.fs.peers, [self._source])


def _in_order(found: list[Info]) -> list[Info]:
    """A store with an order of its own may list an entry twice."""
    by_name = {(each["name"], each["type"]): each for each in found}
    return [by_name[key] for key in sorted(by_name)]


def _entity_tag(version: str) -> str:
    """The ETag that peers make of a version."""
    if re.fullmatch(r'W/"[!#-~]*"', version):
        return version
    bare = re.sub(r'^"(.*)"$', r"\1", version)
    return '"{}"'.format(bare if re.fullmatch("[!#-~]*", bare) else quote(bare, safe="!*'()"))


def _needs_size(start: int | None, end: int | None) -> bool:
    """A range from the end does. So does an empty one, since its file has to exist."""
    return (start or 0) < 0 or (end is not None and end <= (start or 0))


def _each(offsets: Any, count: int) -> list[int | None]:
    """One offset for each path. numpy's integers become those that JSON takes."""
    listed = offsets if hasattr(offsets, "__iter__") else [offsets] * count
    return [None if each is None else int(each) for each in listed]


def _check_depth(maxdepth: int | None) -> None:
    if maxdepth is not None and maxdepth < 1:
        raise ValueError(f"maxdepth {maxdepth} must be at least 1")


def _directories_of(root: str, below: list[Info]) -> set[str]:
    """The top directory, and the directories between it and what is below it."""
    found = {root}
    for each in below:
        name = each["name"].rpartition("/")[0]
        while len(name) > len(root) and name not in found:
            found.add(name)
            name = name.rpartition("/")[0]
    return found


__all__ = ["NotFoundError", "RingloadFile", "RingloadFileSystem"]
