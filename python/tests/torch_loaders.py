"""Data sets in the loaders of the real torch: workers, ranks, epochs.

``tests/e2e/extended/python-torch.test.ts`` runs this file where torch is installed.
"""

import hashlib
import multiprocessing
from collections.abc import Callable
from itertools import islice
from pathlib import Path

import pytest
import torch
import torch.distributed
from conftest import BUCKET, small_names
from torch.utils.data import DataLoader, Dataset
from torchdata.stateful_dataloader import StatefulDataLoader

import ringload
from ringload.torch import FileDataset, FileStream

type Expected = Callable[[str], bytes]
PATHS = [f"{BUCKET}/{name}" for name in small_names()]
WORKERS = 3

# Otherwise each of the many workers would take seconds to import it.
multiprocessing.set_forkserver_preload(["torch", "torchdata.stateful_dataloader"])


def named(path: str, data: bytes) -> tuple[str, str]:
    return path, hashlib.sha256(data).hexdigest()


@pytest.fixture(scope="module", autouse=True)
def hashes() -> dict[str, str]:
    """SHA-256 by path. Reads in this process first: workers must not use its connections."""
    ringload.load(f"{BUCKET}/small", replicas=2).wait(timeout=60, progress=False)
    found = ringload.read_many(PATHS)
    return dict(named(path, data) for path, data in zip(PATHS, found, strict=True))


def test_workers_give_every_file_once_in_an_order_of_the_seed(hashes: dict[str, str]) -> None:
    def epoch(seed: int) -> list[tuple[str, str]]:
        loader = DataLoader(
            FileDataset(PATHS, named),
            batch_size=64,
            shuffle=True,
            num_workers=WORKERS,
            collate_fn=list,
            generator=torch.Generator().manual_seed(seed),
        )
        return [item for batch in loader for item in batch]

    first = epoch(1)
    assert len(first) == len(PATHS) and dict(first) == hashes
    assert [path for path, _ in first] != PATHS
    assert epoch(1) == first
    assert epoch(2) != first


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
@pytest.mark.parametrize("start", ["fork", "spawn"])
def test_workers_that_start_in_another_way(hashes: dict[str, str], start: str) -> None:
    """The other tests have Python's default, which is ``forkserver`` on Linux."""
    stream = FileStream(PATHS, named)
    loader = DataLoader(
        stream, batch_size=64, num_workers=2, collate_fn=list, multiprocessing_context=start
    )
    assert dict(item for batch in loader for item in batch) == hashes


def test_bytes_are_those_of_the_store(expected: Expected) -> None:
    (batch,) = DataLoader(FileDataset(PATHS[3:6]), batch_size=3, num_workers=1)
    assert batch == [expected(f"small/0/000{number}") for number in (3, 4, 5)]


def test_workers_that_live_on_see_the_next_epoch(hashes: dict[str, str]) -> None:
    stream = FileStream(PATHS, named, size=50, seed=5)
    loader = DataLoader(
        stream, batch_size=50, num_workers=WORKERS, collate_fn=list, persistent_workers=True
    )
    orders = []
    for epoch in (0, 1, 0):
        stream.set_epoch(epoch)
        items = [item for batch in loader for item in batch]
        assert len(items) == len(PATHS) and dict(items) == hashes
        orders.append(items)
    assert orders[0] == orders[2]
    assert orders[0] != orders[1]


@pytest.mark.parametrize("workers", [0, 2])
@pytest.mark.parametrize("taken", [3, 14, None])
def test_a_stateful_loader_resumes(workers: int, taken: int | None) -> None:
    """Within an epoch, behind its last batch, and after its end."""

    def start() -> tuple[FileStream[tuple[str, str]], StatefulDataLoader]:
        stream = FileStream(f"{BUCKET}/small", named, size=40, seed=5)
        return stream, StatefulDataLoader(stream, 50, num_workers=workers, collate_fn=list)

    stream, loader = start()
    stream.set_epoch(4)
    following = list(loader)
    stream.set_epoch(3)
    whole = list(loader)
    before = list(islice(loader, taken))
    state = loader.state_dict()
    stream, loader = start()
    loader.load_state_dict(state)
    if taken is not None:
        stream.set_epoch(3)
        assert before + list(loader) == whole
    stream.set_epoch(4)
    assert list(loader) == following


@pytest.mark.parametrize(("workers", "batch_size"), [(0, 50), (2, 50), (2, 60), (3, 233)])
def test_the_next_epoch_follows_a_state_of_the_last_step(workers: int, batch_size: int) -> None:
    def start() -> tuple[FileStream[tuple[str, str]], StatefulDataLoader]:
        stream = FileStream(f"{BUCKET}/small", named, size=40, seed=5)
        return stream, StatefulDataLoader(stream, batch_size, num_workers=workers, collate_fn=list)

    stream, loader = start()
    states = [loader.state_dict() for _ in loader]
    stream, loader = start()
    loader.load_state_dict(states[-1])
    stream.set_epoch(1)
    assert sorted(name for batch in loader for name, _ in batch) == [
        f"{BUCKET}/{name}" for name in small_names()
    ]


def test_a_stream_does_not_tell_where_its_workers_are() -> None:
    stream: FileStream[bytes] = FileStream(PATHS[:10])
    list(DataLoader(stream, num_workers=2))
    with pytest.raises(RuntimeError, match="StatefulDataLoader"):
        stream.state_dict()


def _rank(rank: int, world_size: int, meeting: str, results: str) -> None:
    torch.distributed.init_process_group(
        "gloo", init_method=f"file://{meeting}", rank=rank, world_size=world_size
    )
    try:
        loader = DataLoader(FileStream(PATHS, named, seed=5), batch_size=50, num_workers=2)
        names = [path for paths, _ in loader for path in paths]
        Path(results, str(rank)).write_text("\n".join(names))
        torch.distributed.barrier()
    finally:
        torch.distributed.destroy_process_group()


def test_ranks_share_the_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    world_size = 3
    spawn = multiprocessing.get_context("spawn")
    ranks = [
        spawn.Process(
            target=_rank, args=(rank, world_size, str(tmp_path / "meeting"), str(tmp_path))
        )
        for rank in range(world_size)
    ]
    for rank in ranks:
        rank.start()
    for rank in ranks:
        rank.join(100)
        assert rank.exitcode == 0
    shares = [Path(tmp_path, str(rank)).read_text().split("\n") for rank in range(world_size)]
    assert [len(share) for share in shares] == [234, 234, 234]
    given = [path for share in shares for path in share]
    # 700 files do not divide by three: two are repeated.
    assert len(given) == len(PATHS) + 2 and set(given) == set(PATHS)


@pytest.mark.parametrize("workers", [0, 2])
def test_a_missing_file_is_the_same_error_in_a_worker(workers: int) -> None:
    paths = [PATHS[0], f"{BUCKET}/none"]
    sets: list[Dataset[bytes]] = [FileDataset(paths), FileStream(paths)]
    for data in sets:
        with pytest.raises(FileNotFoundError, match="none") as caught:
            list(DataLoader(data, num_workers=workers))
        assert isinstance(caught.value, ringload.RingloadError)
        assert caught.value.code in ("not_found", "ufs_not_found")
