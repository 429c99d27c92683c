"""Data sets for PyTorch, which the package does not install.

Without ``torch`` they are a plain sequence and a plain iterable, for any other training loop.
A data set reads the snapshots that its paths showed when it was made, and holds them for as long as
it exists.
"""

# Workers need no fsspec. From Python 3.15 on, they start without importing it.
__lazy_modules__ = ["ringload.fs"]

import hashlib
import os
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from importlib.util import find_spec
from itertools import chain
from typing import TYPE_CHECKING, Any, overload

from ringload.batch import batches, read_many
from ringload.chosen import Snapshots
from ringload.errors import NotFoundError, printable
from ringload.fs import RingloadFileSystem
from ringload.holds import holds_on
from ringload.packed_paths import PackedPaths
from ringload.paths import full_path
from ringload.peers import Peers
from ringload.shared_paths import SharedPaths
from ringload.shares import share_of

HAS_TORCH = find_spec("torch") is not None

type Transform[Item] = Callable[[str, bytes], Item]

if TYPE_CHECKING or HAS_TORCH:
    import torch
    from torch.utils.data import Dataset, IterableDataset, get_worker_info
else:

    class Dataset[Item]:
        pass

    IterableDataset = Dataset

    def get_worker_info() -> None:
        return None


#: Places in the numbers that a stream shares with its workers.
EPOCH, IN_WORKERS = 0, 1


def _as_they_are(path: str, data: bytes) -> Any:
    return data


class _WithPaths:
    @property
    def paths(self) -> Sequence[str]:
        """The files as they were given, or a list of those of the directory."""
        if "paths" not in vars(self):
            raise AttributeError("paths")
        paths: SharedPaths | Sequence[str] = vars(self)["paths"]
        return paths.as_list() if isinstance(paths, SharedPaths) else paths

    @paths.setter
    def paths(self, paths: Sequence[str]) -> None:
        vars(self)["paths"] = SharedPaths.behind(paths)

    def _open(
        self,
        paths: str | Sequence[str],
        peer: str | Sequence[str] | None,
        token: str | None,
        ca_file: str | os.PathLike[str] | None,
    ) -> None:
        peers = Peers(peer, token, ca_file)
        self._holds = holds_on(peers, [paths] if isinstance(paths, str) else paths)
        snapshots = Snapshots(peers, holds=True)
        if not isinstance(paths, str):
            self._peers = snapshots.for_files(paths)
            self._take_paths(paths)
            return
        files = RingloadFileSystem(peer, token, ca_file, skip_instance_cache=True)
        files.peers = self._peers = snapshots.for_trees([files._strip_protocol(paths)])
        found = files.find(paths)
        if not found:
            raise NotFoundError(f"{printable(str(paths))} has no files")
        self._take_paths(SharedPaths(PackedPaths(map(full_path, found))))

    def _take_paths(self, paths: SharedPaths | Sequence[str]) -> None:
        if isinstance(paths, SharedPaths) and type(self).paths is _WithPaths.paths:
            vars(self)["paths"] = paths
        else:
            self.paths = paths.as_list() if isinstance(paths, SharedPaths) else paths

    def _paths_to_read(self) -> Sequence[str]:
        """The same without making a list, unless a subclass has ``paths`` of its own."""
        paths = vars(self).get("paths") if type(self).paths is _WithPaths.paths else None
        return paths.to_read() if isinstance(paths, SharedPaths) else self.paths


class FileDataset[Item](_WithPaths, Dataset[Item]):
    """Files by index, for samplers. A ``DataLoader`` reads each batch with one request.

    :param paths: files, or one directory, which stands for all files below it in order of name
    :param transform: makes an item of a path and the bytes of its file; default: the bytes
    """

    def __init__(
        self,
        paths: str | Sequence[str],
        transform: Transform[Item] = _as_they_are,
        peer: str | Sequence[str] | None = None,
        token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None,
    ) -> None:
        self._open(paths, peer, token, ca_file)
        self.transform = transform

    def __len__(self) -> int:
        return len(self._paths_to_read())

    @overload
    def __getitem__(self, index: int) -> Item: ...
    @overload
    def __getitem__(self, index: slice) -> list[Item]: ...
    def __getitem__(self, index: int | slice) -> Item | list[Item]:
        if isinstance(index, slice):
            return self.__getitems__(range(len(self))[index])
        return self.__getitems__([index])[0]

    def __getitems__(self, indexes: Sequence[int]) -> list[Item]:
        known = self._paths_to_read()
        paths = [known[index] for index in indexes]
        found = read_many(paths, peer=self._peers)
        return [self.transform(path, data) for path, data in zip(paths, found, strict=True)]


class FileStream[Item](_WithPaths, IterableDataset[Item]):
    """Files one after another, each once an epoch: shuffled, and split by rank and worker.

    All ranks get the same number of files, as distributed training needs it: the first files of the
    epoch are repeated where the number does not divide, as ``DistributedSampler`` does.

    :param paths: as in :class:`FileDataset`
    :param size: files of one request
    :param seed: shuffles, anew for each epoch (:meth:`set_epoch`); ``None`` keeps the order
    :param rank: of this process among ``world_size``; default: those of ``torch.distributed``, or
        of ``RANK`` and ``WORLD_SIZE``
    """

    def __init__(
        self,
        paths: str | Sequence[str],
        transform: Transform[Item] = _as_they_are,
        size: int = 256,
        seed: int | None = 0,
        rank: int | None = None,
        world_size: int | None = None,
        peer: str | Sequence[str] | None = None,
        token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None,
    ) -> None:
        own_rank, own_size = _place()
        self.rank = own_rank if rank is None else rank
        self.world_size = own_size if world_size is None else world_size
        if not 0 <= self.rank < self.world_size:
            raise ValueError(f"rank {self.rank} is not among {self.world_size}")
        self._open(paths, peer, token, ca_file)
        self.transform = transform
        self.size = size
        self.seed = seed
        # In shared memory, because workers may live on from one epoch to the next.
        self._shared: Any = torch.tensor([0, 0]).share_memory_() if HAS_TORCH else [0, 0]
        self._digest = ""
        #: The epoch of the last iteration in this process, and how many items it has given.
        self._at: dict[str, int] | None = None
        #: The loaded state, until an iteration from it is asked for an item.
        self._resumed: Mapping[str, Any] | None = None
        #: The epoch that has replaced a loaded state, until it is asked for an item.
        self._unread: int | None = None

    def set_epoch(self, epoch: int) -> None:
        """Call it before each epoch: another order, the same on all ranks."""
        if self._unread not in (None, epoch):
            warnings.warn(
                f"the loader has read nothing of epoch {self._unread}. Without workers, "
                "StatefulDataLoader does so if it was saved at a last batch that is not full: "
                "use a DataLoader, and save the state_dict of the stream",
                RuntimeWarning,
                stacklevel=2,
            )
            self._unread = None
        self._shared[EPOCH] = epoch
        if self._at is not None and self._at["epoch"] != epoch:
            self._at = self._resumed = None

    def state_dict(self) -> dict[str, Any]:
        """Where the epoch is, in a few numbers and texts.

        Each worker has a state of its own. ``StatefulDataLoader`` of ``torchdata`` collects them.
        """
        if get_worker_info() is None and self._shared[IN_WORKERS]:
            raise RuntimeError(
                "the workers of a DataLoader read this stream, and only they know where they are: "
                "use the state_dict of torchdata's StatefulDataLoader"
            )
        return {**(self._at or self._start()), **self._order()}

    def load_state_dict(self, state: Mapping[str, Any]) -> None:
        """The next iteration gives the rest of the state's epoch, unless :meth:`set_epoch` names
        another one after this call, or has named a later one. Files that were given already are
        not read again.

        :raises ValueError: the state is of other files, or of another seed, rank or worker
        """
        self._check(state)
        self._at = {"epoch": int(state["epoch"]), "position": int(state["position"])}
        self._resumed = dict(state)

    def _start(self) -> dict[str, int]:
        return {"epoch": int(self._shared[EPOCH]), "position": 0}

    def _order(self) -> dict[str, Any]:
        """All that decides which files this process gives in an epoch, and in which order."""
        if not self._digest:
            self._digest = _digest_of(self._paths_to_read())
        worker = get_worker_info()
        return {
            "files": f"{len(self._paths_to_read())} with the digest {self._digest}",
            "seed": self.seed,
            "rank": self.rank,
            "world_size": self.world_size,
            "num_workers": worker.num_workers if worker else 0,
            "worker": worker.id if worker else 0,
        }

    def _check(self, state: Mapping[str, Any]) -> None:
        for name, own in self._order().items():
            if state.get(name) != own:
                raise ValueError(
                    f"the state has {name} {state.get(name)!r}, but this stream has {own!r}: "
                    "the epoch would skip or repeat files"
                )

    def __setstate__(self, state: dict[str, Any]) -> None:
        self.__dict__.update(state)
        if not isinstance(self._shared, list):
            self._shared.share_memory_()

    def __len__(self) -> int:
        return -(-len(self._paths_to_read()) // self.world_size)

    def __iter__(self) -> Iterator[Item]:
        # No generator: a loader may ask for the state before it takes the first item.
        worker = get_worker_info()
        if self._resumed is not None:
            # A worker may have inherited the state that its parent has loaded.
            self._check(self._resumed)
            # StatefulDataLoader passes a state on only now, and so after the caller's set_epoch.
            if (epoch := int(self._shared[EPOCH])) > self._resumed["epoch"]:
                self._resumed, self._unread = None, epoch
        if self._resumed is None:
            self._at = None
        self._at = at = dict(self._at or self._start())
        self._shared[IN_WORKERS] = int(worker is not None)
        number, count = (worker.id, worker.num_workers) if worker else (0, 1)
        file_count = len(self._paths_to_read())
        share = share_of(file_count, self.rank, self.world_size, self.seed, at["epoch"])
        rest = share[number::count][at["position"] :]
        if not rest:
            # A loader that knows that the epoch is over never advances this iterator.
            self._resumed = None
        return self._items(rest, at, self._resumed)

    def _items(self, share: Sequence[int], at: dict[str, int], resumed: object) -> Iterator[Item]:
        self._unread = None
        if resumed is not None and resumed is self._resumed:
            self._at, self._resumed = at, None
        paths = self._paths_to_read()
        read = batches((paths[index] for index in share), self.size, peer=self._peers)
        for index, data in zip(share, chain.from_iterable(read), strict=True):
            item = self.transform(paths[index], data)
            at["position"] += 1
            yield item


def _digest_of(paths: Sequence[str]) -> str:
    digest = hashlib.sha256()
    for at, path in enumerate(paths):
        digest.update((b"\0" if at else b"") + full_path(path).encode())
    return digest.hexdigest()[:16]


def _place() -> tuple[int, int]:
    if HAS_TORCH:
        import torch.distributed as distributed

        if distributed.is_available() and distributed.is_initialized():
            return distributed.get_rank(), distributed.get_world_size()
    return int(os.environ.get("RANK", 0)), int(os.environ.get("WORLD_SIZE", 1))
