"""Names of files: ``s3://bucket/key``, or ``bucket/key`` as fsspec and S3 clients have it."""

import re

_SNAPSHOT = re.compile(r"/\.snapshot/(\d{1,15}-[0-9a-f]{12})(?=/|$)")


def full_path(path: str) -> str:
    """The path as peers know it."""
    path = path.removeprefix("ringload://")
    return path if "://" in path else f"s3://{path}"


def short_path(path: str) -> str:
    """The path without ``s3://``."""
    return path.removeprefix("s3://")


def live_path(path: str) -> str:
    """The path outside its snapshot, which decides about the owners.

    The checksum in the id is not checked: a wrong guess only costs a hop between peers.
    """
    return _SNAPSHOT.sub("", path, count=1)


def snapshot_of(path: str) -> tuple[str, str] | None:
    """The snapshot directory and the id of the snapshot that the path is in."""
    found = _SNAPSHOT.search(path)
    return (path[: found.start()], found[1]) if found else None
