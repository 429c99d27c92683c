"""Reads many small files with few requests."""

import json
import os
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import islice
from typing import Literal, overload

import urllib3

from ringload.chosen import ChosenPeers, Snapshots
from ringload.errors import ChangedError, RingloadError, printable
from ringload.frames import Frames
from ringload.holds import Hold, holds_on, note_read
from ringload.listing import file_info
from ringload.paths import full_path
from ringload.patience import SLOW_DOWN, Patience
from ringload.peers import Peers

#: Most files of one request.
REQUEST_MAX_COUNT = 10_000
#: Bytes of a request body besides its list of files.
ENVELOPE_BYTES = 64

#: An owner is asked for its files alone if they are so many on average.
GROUP_MIN_COUNT = 16

#: A file as the request names it.
type File = str | dict[str, object]
#: A path, or a path with the offset and the length of a part of it, in bytes.
type Wanted = str | tuple[str, int, int | None]
#: The head of a frame, and the bytes of its file or the error why there are none.
type Frame = tuple[bytes, bytes | RingloadError]


@overload
def read_many(
    wanted: Sequence[Wanted],
    *,
    errors: Literal["raise"] = ...,
    peer: str | Sequence[str] | Peers | None = ...,
    token: str | None = ...,
    ca_file: str | os.PathLike[str] | None = ...,
) -> list[bytes]: ...
@overload
def read_many(
    wanted: Sequence[Wanted],
    *,
    errors: Literal["return"],
    peer: str | Sequence[str] | Peers | None = ...,
    token: str | None = ...,
    ca_file: str | os.PathLike[str] | None = ...,
) -> list[bytes | RingloadError]: ...
def read_many(
    wanted: Sequence[Wanted],
    *,
    errors: Literal["raise", "return"] = "raise",
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> list[bytes] | list[bytes | RingloadError]:
    """The bytes of these files, in the same order. Parts of one file are of one version, and the
    files of a published directory are of one snapshot.

    A part has the bytes that ``data[offset:offset + length]`` would have.

    :param errors: ``raise`` raises the error of the first file that cannot be read, ``return``
        returns the error instead of the bytes of such a file
    """
    _check(wanted, errors)
    found = read_versions(Peers.of(peer, token, ca_file), wanted, {})
    if errors == "raise":
        for result in found:
            if isinstance(result, RingloadError):
                raise result
    return found


def read_versions(
    peers: Peers, wanted: Sequence[Wanted], versions: dict[str, str]
) -> list[bytes | RingloadError]:
    """As :func:`read_many` with ``errors="return"``.

    :param versions: by full path, the version that a file must have. The version of each other
        file that is wanted more than once is added.
    """
    files = [_file_of(each) for each in wanted]
    paths = [file if isinstance(file, str) else str(file["path"]) for file in files]
    note_read(peers, paths)
    counts = Counter(paths)
    if len(counts) > 1 or isinstance(peers, ChosenPeers):
        peers = Snapshots.of(peers, holds=False).for_files(counts)
    found: list[bytes | RingloadError] = []
    sizes: dict[str, int] = {}

    def keep_version(path: str, version: str) -> None:
        if versions.setdefault(path, version) != version:
            raise ChangedError(f"{printable(path)} has changed while its parts were read")

    def size_of(path: str) -> int:
        if path not in sizes:
            info = file_info(peers, path)
            keep_version(path, info["version"])
            sizes[path] = info["size"]
        return sizes[path]

    for each, path, (head, result) in zip(wanted, paths, _read(peers, files, paths), strict=True):
        offset, length = (0, None) if isinstance(each, str) else each[1:]
        try:
            if isinstance(result, bytes):
                # Most heads need not be parsed.
                if counts[path] > 1 or path in versions:
                    keep_version(path, json.loads(head)["version"])
                result = b"" if length == 0 else result
            # A part behind the end is empty, unless the file was replaced by a shorter one.
            elif result.code == "range_not_satisfiable" and size_of(path) <= offset:
                result = b""
        except RingloadError as error:
            result = error
        found.append(result)
    return found


def _check(paths: object, errors: str) -> None:
    if isinstance(paths, (str, bytes)):
        raise TypeError(f"paths must be a list, not the text {paths!r}")
    if errors not in ("raise", "return"):
        raise ValueError(f"errors {errors!r} must be 'raise' or 'return'")


def batches(
    paths: Iterable[str],
    size: int = 256,
    *,
    ahead: int = 2,
    errors: Literal["raise", "return"] = "raise",
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> Iterator[list[bytes]]:
    """The bytes of these files in lists of ``size``, in the same order.

    While one list is used, the next ones are fetched: ``ahead`` of them, which is also how many are
    in memory besides. All lists have the same snapshot of a published directory.

    :param errors: as in :func:`read_many`
    """
    _check(paths, errors)
    if size < 1 or ahead < 1:
        raise ValueError(f"size {size} and ahead {ahead} must be at least 1")
    peers = Peers.of(peer, token, ca_file)
    return _ahead(peers, iter(paths), size, ahead, errors)


def _ahead(
    peers: Peers, paths: Iterator[str], size: int, ahead: int, errors: Literal["raise", "return"]
) -> Iterator[list[bytes]]:
    pool = ThreadPoolExecutor(ahead, "ringload-batch")
    begun: deque[Future[list[bytes]]] = deque()
    held: dict[str, Hold] = {}
    snapshots = Snapshots.of(peers, holds=True)
    try:
        while True:
            # One of them is given out, and `ahead` stay.
            while len(begun) <= ahead and (some := list(islice(paths, size))):
                held |= {each.path: each for each in holds_on(peers, some)}
                chosen = snapshots.for_files(some)
                begun.append(pool.submit(read_many, some, errors=errors, peer=chosen))  # type: ignore[arg-type]
            if not begun:
                return
            yield begun.popleft().result()
    finally:
        pool.shutdown(wait=False, cancel_futures=True)


def _read(peers: Peers, files: Sequence[File], paths: Sequence[str]) -> list[Frame]:
    """Asks each owner for its files, or one peer for all where that would make many requests."""
    if not files:
        return []
    groups = peers.by_owner(paths, len(files) // GROUP_MIN_COUNT)
    if len(groups) == 1:
        return _ask(peers, files, next(iter(groups)))
    with ThreadPoolExecutor(len(groups), "ringload-owner") as pool:
        answers = pool.map(
            lambda group: _ask(peers, [files[index] for index in group[1]], group[0]),
            groups.items(),
        )
        found: list[Frame] = [(b"", b"")] * len(files)
        for indexes, answer in zip(groups.values(), answers, strict=True):
            for index, result in zip(indexes, answer, strict=True):
                found[index] = result
    return found


def _ask(peers: Peers, files: Sequence[File], first: str) -> list[Frame]:
    """Asks again for the files that were refused because the store or a peer is too busy."""
    found = _ask_once(peers, files, first)
    patience, left_count = Patience(), len(files)
    while left := [
        index
        for index, (_, result) in enumerate(found)
        if isinstance(result, RingloadError) and result.code in SLOW_DOWN
    ]:
        if len(left) < left_count:
            patience, left_count = Patience(), len(left)
        if not patience.waits():
            break
        again = _ask_once(peers, [files[index] for index in left], first)
        for index, frame in zip(left, again, strict=True):
            found[index] = frame
    return found


def _ask_once(peers: Peers, files: Sequence[File], first: str) -> list[Frame]:
    """As many requests as the peer's limits need. The rest of a broken response comes from another
    peer."""
    found: list[Frame] = []
    patience = Patience()
    max_bytes = peers.body_max_bytes
    while len(found) < len(files):
        some = _fitting(files[len(found) : len(found) + REQUEST_MAX_COUNT], max_bytes)
        body = {"files": some, "format": "frames"}
        order = [first, *peers.all()]
        try:
            peer, response = peers.open("POST", "/v1/files/batch", body=body, peers=order)
        except RingloadError as error:
            if error.code != "payload_too_large" or len(some) == 1:
                raise
            # This peer, or a proxy before it, has a lower limit than the one that was told.
            max_bytes = len(json.dumps(body)) // 2
            continue
        end = len(found) + len(some)
        try:
            found.extend(Frames(response))
        except urllib3.exceptions.HTTPError as error:
            response.close()
            failure = peers.broken(peer, error)
            # A response also breaks if the store throttles within a file.
            if len(found) > end - len(some):
                patience = Patience()
            elif not patience.waits():
                raise failure from error
            continue
        if len(found) != end:
            raise RingloadError(f"{peer} has not sent the {len(some)} files that were requested")
    return found


def _fitting(files: Sequence[File], max_bytes: int) -> Sequence[File]:
    """The first files that fit into a body of this size, and at least one."""
    while len(files) > 1 and (size := len(json.dumps(files)) + ENVELOPE_BYTES) > max_bytes:
        files = files[: max(1, len(files) * max_bytes // size)]
    return files


def _file_of(wanted: Wanted) -> File:
    if isinstance(wanted, str):
        return full_path(wanted)
    path, offset, length = wanted
    part: dict[str, object] = {"path": full_path(path), "offset": offset}
    # Peers refuse the length 0, and the file has to exist all the same.
    return part if length is None else {**part, "length": length or 1}
