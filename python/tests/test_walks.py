"""A walk through a snapshot takes pages that span its directories."""

import math
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import ringload
from ringload import walks
from ringload.fs import RingloadFileSystem
from ringload.peers import Peers

COUNT = 40


def publish(root: str) -> None:
    ringload.load(root, snapshot=True).wait(timeout=60, progress=False)


@pytest.fixture(scope="module")
def root() -> Iterator[str]:
    folder = Path(os.environ["TEST_FOLDER"], "walked")
    for name in [*(f"c{at}/f" for at in range(COUNT)), "c7-b/f", "c7/deep/er/f", "c7.f"]:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(name)
    publish(f"file://{folder}")
    yield f"file://{folder}"
    ringload.remove_snapshots(f"file://{folder}", all=True, force=True)


@pytest.fixture
def pages(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """The pages of names that peers have sent. A busy host lets none of them grow old."""
    sent: list[dict[str, Any]] = []
    call = Peers.call

    def noting(*arguments: Any, **options: Any) -> Any:
        response = call(*arguments, **options)
        if "files" in response:
            sent.append(response)
        return response

    monkeypatch.setattr(Peers, "call", noting)
    monkeypatch.setattr(walks, "MAX_AGE_SECONDS", math.inf)
    return sent


WALKS: dict[str, Callable[[RingloadFileSystem, str], object]] = {
    "walk": lambda fs, path: list(fs.walk(path, detail=True)),
    "bottom up": lambda fs, path: list(fs.walk(path, topdown=False)),
    "cached": lambda fs, path: list(fs.walk(path, cached_only=True, detail=True)),
    "find": lambda fs, path: fs.find(path, maxdepth=2, withdirs=True),
    "glob": lambda fs, path: fs.glob(f"{path}/*/f") + fs.glob(f"{path}/**/er"),
}


@pytest.mark.parametrize("name", WALKS)
def test_a_walk_costs_few_requests(
    fs: RingloadFileSystem,
    root: str,
    pages: list[dict[str, Any]],
    monkeypatch: pytest.MonkeyPatch,
    name: str,
) -> None:
    path = ringload.snapshots(root)[0].path if name == "bottom up" else root
    found = WALKS[name](fs, path)
    assert len(pages) <= 10
    monkeypatch.setattr(walks.Walk, "_from_pages", lambda *_: [])
    assert found == WALKS[name](fs, path)
    assert len(pages) > COUNT


def test_only_a_walk_in_a_snapshot_takes_pages(
    fs: RingloadFileSystem, root: str, pages: list[dict[str, Any]], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert len(fs.ls(root)) == COUNT + 2 and len(pages) == 1
    call = Peers.call

    def as_0_6_0(*arguments: Any, **options: Any) -> Any:
        response = call(*arguments, **options)
        return {key: value for key, value in response.items() if key != "walkRoot"}

    monkeypatch.setattr(Peers, "call", as_0_6_0)
    assert len(list(fs.walk(root))) == len(pages) - 1 == COUNT + 4


def test_a_slow_walk_stays_on_its_snapshot(
    fs: RingloadFileSystem, root: str, pages: list[dict[str, Any]], monkeypatch: pytest.MonkeyPatch
) -> None:
    levels = fs.walk(root)
    assert len([next(levels) for _ in range(10)]) > len(pages)
    Path(root.removeprefix("file://"), "c9/new").write_text("new")
    publish(root)
    monkeypatch.setattr(walks, "MAX_AGE_SECONDS", 0.0)
    assert list(levels)[-1] == (f"{root}/c9", [], ["f"])
    assert list(fs.walk(root))[-1] == (f"{root}/c9", [], ["f", "new"])
