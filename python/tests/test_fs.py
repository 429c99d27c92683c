"""The file system gives all of the data and one version of it, or raises."""

import os
import pickle
import random
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import duckdb
import fsspec
import pytest
from conftest import control, put

import ringload
from ringload.fs import RingloadFileSystem
from ringload.peers import Peers

#: Every way to ask about the directory that holds the file ``a``.
QUESTIONS: dict[str, Callable[[RingloadFileSystem, str], object]] = {
    "ls": lambda fs, path: fs.ls(path),
    "find": lambda fs, path: fs.find(path),
    "find by levels": lambda fs, path: fs.find(path, maxdepth=2),
    "glob": lambda fs, path: fs.glob(f"{path}/*"),
    "glob of a name": lambda fs, path: fs.glob(f"{path}/a"),
    "walk": lambda fs, path: list(fs.walk(path)),
    "du": lambda fs, path: fs.du(path),
    "exists": lambda fs, path: fs.exists(f"{path}/a"),
    "isfile": lambda fs, path: fs.isfile(f"{path}/a"),
    "isdir": lambda fs, path: fs.isdir(path),
    "cat": lambda fs, path: fs.cat(path, recursive=True),
}


def load(path: str) -> None:
    ringload.load(path, replicas=2).wait(timeout=60, progress=False)


def silent(fs: RingloadFileSystem, path: str, code: str) -> list[str]:
    """The questions that do not raise an error with this code."""
    names = []
    for name, ask in QUESTIONS.items():
        try:
            names.append(f"{name}: {ask(fs, path)}")
        except ringload.RingloadError as error:
            assert error.code == code, name
    return names


@pytest.fixture
def without_retries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ringload.peers.ROUNDS", 1)


@pytest.fixture
def outage(without_retries: None) -> Iterator[Callable[[], None]]:
    yield lambda: control("POST", "outage")
    control("POST", "back")


def test_an_open_file_keeps_its_version(fs: RingloadFileSystem, work: str) -> None:
    path = f"{work}/a"
    put(path, b"A" * 3000)
    load(path)
    with fs.open(path, block_size=1000) as file:
        assert file.read(100) == b"A" * 100
        saved = pickle.dumps(file)
        assert pickle.loads(saved).read() == b"A" * 2900
        put(path, b"B" * 3000)
        load(path)
        with pytest.raises(ringload.ChangedError, match=path):
            file.read()
    with pytest.raises(ringload.ChangedError):
        pickle.loads(saved)
    # The size of an older listing does not cut the file.
    assert fs.open(path, size=10).read() == b"B" * 3000


def test_an_open_file_fetches_ahead_only_for_reads_in_order(
    fs: RingloadFileSystem, expected: Callable[[str], bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    whole, read, draw = expected("large"), RingloadFileSystem._read, random.Random(1)
    sizes: list[int] = []

    def counting(*given: Any) -> bytes:
        sizes.append(len(data := read(*given)))
        return data

    monkeypatch.setattr(RingloadFileSystem, "_read", counting)
    with pickle.loads(pickle.dumps(fs.open("origin/large"))) as file:
        for at in draw.sample(range(len(whole)), 20):
            file.seek(at)
            assert file.read(4000) == whole[at : at + 4000]
        file.seek(1_000_000)
        assert file.readline() == whole[1_000_000 : whole.index(b"\n", 1_000_000) + 1]
        assert sum(sizes) < 200_000
        sizes.clear()
        file.seek(0)
        assert b"".join(iter(lambda: file.read(4000), b"")) == whole
        assert len(sizes) < 16 and sum(sizes) == len(whole)
        for _ in range(50):
            at, length = file.seek(draw.randrange(-40_000, 9), 2), draw.randrange(20_000)
            assert file.read(length) == whole[at : at + length]


def test_reads_outlast_a_store_that_throttles(
    fs: RingloadFileSystem, work: str, monkeypatch: pytest.MonkeyPatch, outage: object
) -> None:
    paths = [f"{work}/{name}" for name in "abc"]
    for path in paths:
        put(path, path.encode())
    load(paths[1])
    control("POST", "throttle")
    with monkeypatch.context() as impatient:
        impatient.setattr("ringload.patience.PATIENCE_S", 0)
        with pytest.raises(ringload.RingloadError) as caught:
            ringload.read_many(paths)
        assert caught.value.code == "ufs_throttled"
    with ThreadPoolExecutor() as pool:
        single = pool.submit(fs.cat_file, paths[0])
        threading.Timer(2, control, ["POST", "back"]).start()
        assert ringload.read_many(paths) == [path.encode() for path in paths]
        assert single.result() == paths[0].encode()


def test_parts_of_a_file_are_of_one_version(
    fs: RingloadFileSystem, work: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each part needs a request of its own, and the file is replaced before the second one."""
    path = f"{work}/a"
    send = Peers.open
    contents: list[bytes] = []

    def replacing(self: Peers, method: str, *rest: Any, **named: Any) -> Any:
        if method == "POST":
            put(path, contents.pop(0))
        return send(self, method, *rest, **named)

    monkeypatch.setattr(Peers, "open", replacing)
    monkeypatch.setattr("ringload.batch.REQUEST_MAX_COUNT", 1)
    for second in (b"BBBB", b"B"):
        contents[:] = [b"AAAA", second]
        first, other = fs.cat_ranges([path, path], [0, 2], [2, 4])
        assert first == b"AA" and isinstance(other, ringload.ChangedError)


@pytest.mark.parametrize("data", [b"0123456789", b""])
def test_ranges_are_those_of_a_slice(fs: RingloadFileSystem, work: str, data: bytes) -> None:
    path = f"{work}/a"
    put(path, data)
    offsets = [None, 0, 3, 10, 50, -2, -50]
    pairs = [(start, end) for start in offsets for end in offsets]
    wanted = [data[start:end] for start, end in pairs]
    assert [fs.cat_file(path, start, end) for start, end in pairs] == wanted
    starts, ends = zip(*pairs, strict=True)
    assert fs.cat_ranges([path] * len(pairs), starts, ends) == wanted
    assert fs.cat(path, start=2, end=5) == data[2:5]
    assert fs.cat([path], start=-3) == fs.cat(f"{work}/*", start=7) == {path: data[7:]}
    with fs.open(path) as file:
        file.seek(50)
        assert file.read(5) == b""
    with pytest.raises(FileNotFoundError):
        fs.cat_file(f"{work}/none", 3, 3)


def test_listings_have_what_is_not_cached(fs: RingloadFileSystem, work: str) -> None:
    names = [f"{work}/{name}" for name in ("a", "b", "sub/c", "sub/deep/d", "z/e")]
    for name in names:
        put(name, b"12")
    load(f"{work}/sub")
    assert fs.find(work) == names
    assert fs.ls(work, detail=False) == [f"{work}/{name}" for name in ("a", "b", "sub", "z")]
    assert fs.glob(f"{work}/*/?") == [names[2], names[4]]
    assert fs.du(work) == 10
    assert fs.cat(work, recursive=True) == dict.fromkeys(names, b"12")
    assert list(fs.walk(f"{work}/sub")) == [
        (f"{work}/sub", ["deep"], ["c"]),
        (f"{work}/sub/deep", [], ["d"]),
    ]
    assert fs.find(work, withdirs=True) == fs.find(work, 9, withdirs=True)
    assert fs.find(names[0], detail=True) == {names[0]: fs.info(names[0])}
    assert fs.find(f"{work}/none") == [] and not fs.exists(f"{work}/none")
    for ask in (fs.ls, fs.du):
        with pytest.raises(FileNotFoundError):
            ask(f"{work}/none")
    with pytest.raises(IsADirectoryError):
        fs.open(work)


def test_cached_only_lists_what_is_cached(fs: RingloadFileSystem, work: str) -> None:
    for name in ("a", "sub/b", "sub/deep/c"):
        put(f"{work}/{name}")
    load(f"{work}/sub")
    cached = [f"{work}/sub/b", f"{work}/sub/deep/c"]
    assert fs.find(work, cached_only=True) == cached
    assert fs.ls(work, detail=False, cached_only=True) == [f"{work}/sub"]
    assert fs.glob(f"{work}/**/?", cached_only=True) == cached
    assert RingloadFileSystem(cached_only=True).find(work, maxdepth=2) == cached[:1]


def test_listings_of_several_pages(fs: RingloadFileSystem) -> None:
    folder = Path(os.environ["TEST_FOLDER"], "many")
    (folder / "0500").mkdir(parents=True)
    for number in range(1100):
        (folder / f"{number:04}.txt").touch()
    assert len(fs.find(f"file://{folder}")) == 1100
    assert len(fs.ls(f"file://{folder}")) == 1101


def test_odd_names(fs: RingloadFileSystem, work: str) -> None:
    names = [f"{work}/{name}" for name in ("a", "a/b", "a1", "a[1]", "c//d", "ü %+?")]
    for name in names:
        put(name, name.encode())
    put(f"{work}/marked/", b"")
    assert fs.find(work) == fs.find(work, maxdepth=9) == names
    assert fs.cat(names) == {name: name.encode() for name in names}
    assert fs.cat(f"{work}/a[1]") == f"{work}/a[1]".encode()
    assert fs.isdir(f"{work}/marked") and fs.ls(f"{work}/marked") == []


def test_a_missing_name_among_others_is_not_left_out(
    fs: RingloadFileSystem, work: str, tmp_path: Path
) -> None:
    put(f"{work}/a")
    for missing in (f"{work}/none", f"{work}/none[1]"):
        with pytest.raises(FileNotFoundError, match="none"):
            fs.cat([f"{work}/a", missing], recursive=True)
        with pytest.raises(FileNotFoundError, match="none"):
            fs.get([f"{work}/a", missing], f"{tmp_path}/", recursive=True)
        assert fs.cat([f"{work}/a", missing], on_error="omit") == {f"{work}/a": b"x"}


def test_a_mounted_directory(fs: RingloadFileSystem, tmp_path: Path) -> None:
    folder = Path(os.environ["TEST_FOLDER"], "tree")
    (folder / "empty").mkdir(parents=True)
    (folder / "empty.txt").write_text("text")
    os.utime(folder / "empty.txt", (0, 1_700_000_000))
    root = f"file://{folder}"
    assert fs.modified(f"{root}/empty.txt") == datetime.fromtimestamp(1_700_000_000, UTC)
    assert fs.isdir(f"{root}/empty") and not fs.exists(f"{root}/empt")
    assert fs.isdir(f"file://{folder.parent}") and fs.isdir(f"file://{folder.parent.parent}")
    fs.get(root, f"{tmp_path}/copy", recursive=True)
    assert (tmp_path / "copy/empty").is_dir()
    assert (tmp_path / "copy/empty.txt").read_text() == "text"


def test_a_store_whose_paths_have_a_host_and_port(fs: RingloadFileSystem) -> None:
    root = os.environ["TEST_WEB"]
    assert fs.ls(root, detail=False) == [f"{root}/a.txt", f"{root}/deep"]
    assert fs.glob(f"{root}/*/*.txt") == [f"{root}/deep/b c.txt"]
    assert list(fs.cat(root, recursive=True, on_error="omit").values()) == [
        b"a.txt",
        b"deep/b c.txt",
    ]
    with fsspec.open(f"ringload://{root}/a.txt") as file:
        assert file.read() == b"a.txt"


def test_the_root_leads_to_the_mounts(fs: RingloadFileSystem) -> None:
    folder, web = os.environ["TEST_FOLDER"], os.environ["TEST_WEB"].rpartition("/")[0]
    tops = [f"file://{folder}", "hf://org", web, "origin", "scratch"]
    tops = sorted(tops + os.environ["TEST_MORE_BUCKETS"].split())
    for root in ("", "/", "ringload://"):
        assert fs.ls(root, detail=False) == tops and fs.isdir(root)
    assert all(fs.isdir(top) for top in tops)
    assert fs.ls("scratch", detail=False) == ["scratch/deep", "scratch/runs"]
    assert fs.ls("scratch/deep", detail=False) == ["scratch/deep/outage"]
    assert fs.glob("ori*") == ["origin"]
    with pytest.raises(ringload.RingloadError, match="elsewhere"):
        fs.find("elsewhere/data")


def test_a_principal_finds_its_own_paths() -> None:
    fs = RingloadFileSystem(token=os.environ["TEST_GUEST_TOKEN"])
    assert fs.find("origin") == [f"origin/small/3/0{number}" for number in range(300, 400)]
    assert fs.isdir("origin/small")
    assert silent(fs, "origin/small/4", "forbidden") == []


def test_a_refused_token_raises(monkeypatch: pytest.MonkeyPatch) -> None:
    assert fsspec.filesystem("ringload").isdir("origin/small")
    # fsspec must not hand out the instance of the line above.
    monkeypatch.setenv("RINGLOAD_TOKEN", "withdrawn")
    assert silent(fsspec.filesystem("ringload"), "origin/small", "unauthenticated") == []


def test_an_unreachable_cluster_raises(without_retries: None) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        fs = RingloadFileSystem(f"127.0.0.1:{closed.getsockname()[1]}")
        assert silent(fs, "origin/small", "peer_unreachable") == []
        errors: list[OSError] = []
        assert list(fs.walk("origin/small", on_error=errors.append)) == [] and len(errors) == 1


def test_duckdb(fs: RingloadFileSystem, work: str, tmp_path: Path) -> None:
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        for part in range(3):
            file = tmp_path / f"{part}.parquet"
            database.sql(f"COPY (SELECT {part} AS part FROM range(1000)) TO '{file}'")
            put(f"{work}/{part}/data.parquet", file.read_bytes())
        load(f"{work}/1")
        database.register_filesystem(fs)
        query = f"SELECT count(*), sum(part) FROM 'ringload://{work}/*/*.parquet'"
        assert database.sql(query).fetchall() == [(3000, 3000)]


def test_a_repository_of_the_hub(fs: RingloadFileSystem) -> None:
    names = [f"hf://org/model/{name}" for name in ("config.json", "onnx/a.onnx", "onnx/b.onnx")]
    assert fs.find("hf://org/model") == names
    assert fs.ls("hf://org/model", detail=False) == [names[0], "hf://org/model/onnx"]
    assert fs.glob("hf://org/model/**/*.onnx") == names[1:]
    assert fs.open(names[2]).read() == b"bb"
    assert not fs.exists("hf://org/model/none") and not fs.exists("hf://org/none")


def test_without_the_store_a_listing_is_complete_or_raises(
    fs: RingloadFileSystem, outage: Callable[[], None]
) -> None:
    whole, half = "scratch/deep/outage/whole", "scratch/deep/outage/half"
    for name in (f"{whole}/a", f"{whole}/sub/b", f"{half}/a", f"{half}/b"):
        put(name)
    for path in (whole, f"{half}/b", "hf://org/model"):
        load(path)
    before = [ask(fs, path) for path in (whole, "hf://org/model") for ask in QUESTIONS.values()]
    outage()
    after = [ask(fs, path) for path in (whole, "hf://org/model") for ask in QUESTIONS.values()]
    assert after == before
    assert not fs.exists(f"{whole}/none")
    assert silent(fs, half, "ufs_unavailable") == []
    assert fs.find(half, cached_only=True) == [f"{half}/b"]
    assert fs.glob(f"{half}/*", cached_only=True) == [f"{half}/b"]
