import os
import pickle
import random
import socket
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, HTTPServer, HTTPSServer
from pathlib import Path

import fsspec
import pytest
from conftest import BUCKET, put, small_names

import ringload
from ringload.batch import Wanted
from ringload.peers import Peers

type Expected = Callable[[str], bytes]
PATHS = [f"{BUCKET}/{name}" for name in small_names()]


@pytest.fixture(scope="module", autouse=True)
def loaded() -> None:
    status = ringload.load(f"{BUCKET}/small", replicas=2).wait(timeout=60, progress=False)
    assert status["counters"]["loadedFiles"] + status["counters"]["skippedFiles"] == len(PATHS)


def test_load_shows_its_progress_and_tells_why_it_failed(
    capsys: pytest.CaptureFixture[str],
) -> None:
    ringload.load([f"{BUCKET}/small/1", "origin/small/2"], replicas=2).wait(progress=True)
    assert "100%" in capsys.readouterr().err
    with pytest.raises(ringload.LoadError, match=f"for example {BUCKET}/none") as caught:
        ringload.load([f"{BUCKET}/none", PATHS[1]]).wait(progress=False)
    assert caught.value.status["state"] == "FAILED"
    with pytest.raises(FileNotFoundError):
        ringload.load(f"{BUCKET}/none")
    assert pickle.loads(pickle.dumps(caught.value)).code == caught.value.code
    with pytest.raises(ringload.RingloadError, match="skipp"):
        ringload.load(f"{BUCKET}/small", skipp=True)


def test_wait_does_not_take_a_job_with_a_filter_for_the_whole_load(work: str) -> None:
    for name in ("slow.a", "other.b"):
        put(f"{work}/{name}", bytes(1 << 20))
    # At this rate it runs until it is stopped.
    part = ringload.load(work, include=["*.a"], bandwidth=1024)
    whole = ringload.load(work)
    assert whole.id != part.id and part.id in whole.status()["warning"]
    assert part.stop()
    with pytest.raises(ringload.LoadError, match="STOPPED"):
        whole.wait(timeout=60, progress=False)
    counters = ringload.load(work).wait(timeout=60, progress=False)["counters"]
    assert counters["loadedFiles"] + counters["skippedFiles"] == 2


def test_fit_loads_a_part(work: str) -> None:
    for number in range(20):
        put(f"{work}/{number}", b"x" * 1000)
    cases: list[tuple[int | str, int, int]] = [
        (5000, 1000, 5000),
        ("10KiB", 6000, 10_000),
        (True, 20_000, 20_000),
    ]
    for fit, least, most in cases:
        status = ringload.load(work, fit=fit).wait(timeout=60, progress=False)
        assert status["fit"]["totalBytes"] == 20_000
        assert least <= status["fit"]["bytes"] <= most
    with pytest.raises(ringload.RingloadError, match="fit and snapshot"):
        ringload.load(work, fit=True, snapshot=True)


def test_a_schedule_is_set_shown_and_ended() -> None:
    job = ringload.load(f"{BUCKET}/small/3", replicas=2, every="1h")
    ended_ms = job.wait(timeout=60, progress=False)["endedAtMs"]
    (schedule,) = ringload.schedules()
    assert (schedule.path, schedule.behind) == (f"{BUCKET}/small/3", False)
    assert schedule.every.total_seconds() == 3600
    assert schedule.last_success is not None
    assert round(schedule.last_success.timestamp() * 1000) == ended_ms
    ringload.load(schedule.path, replicas=2, every=2 * schedule.every).wait(progress=False)
    assert ringload.schedules()[0].every.total_seconds() == 7200
    assert [schedule.end(), schedule.end()] == [True, False]
    assert ringload.schedules() == []


def test_batches_keep_the_order(expected: Expected) -> None:
    order = random.Random(7).sample(PATHS, 650)
    found = list(ringload.batches(iter(order), size=200))
    assert [len(batch) for batch in found] == [200, 200, 200, 50]
    for path, data in zip(
        order[::20], [data for batch in found for data in batch][::20], strict=True
    ):
        assert data == expected(path.removeprefix(f"{BUCKET}/"))


def test_the_next_lists_are_asked_for_while_one_is_used() -> None:
    for ahead in (1, 2):
        paths = iter(PATHS[:10])
        next(ringload.batches(paths, size=1, ahead=ahead))
        assert next(paths) == PATHS[1 + ahead]


def test_a_missing_file_is_an_error_in_its_place(expected: Expected) -> None:
    wanted: list[Wanted] = [PATHS[5], f"{BUCKET}/none", (PATHS[6], 3, 10)]
    first, missing, part = ringload.read_many(wanted, errors="return")
    assert first == expected("small/0/0005")
    assert isinstance(missing, FileNotFoundError)
    assert part == expected("small/0/0006")[3:13]
    with pytest.raises(FileNotFoundError, match="none"):
        next(ringload.batches([f"{BUCKET}/none"]))


@pytest.mark.campaign
def test_requests_are_split_by_the_limits_of_the_peers(expected: Expected) -> None:
    """More files than one request may name, and far more bytes than its body may have."""
    whole = expected("small/0/0001")
    wanted: list[Wanted] = [(PATHS[1], number % 7000, 1) for number in range(10_050)]
    assert b"".join(ringload.read_many(wanted)) == whole[:7000] + whole[:3050]
    # The second peer has a lower limit than the first one has told.
    peers = Peers()
    assert peers.all() and peers.body_max_bytes == 16 * 1024
    peers.by_owner = lambda paths, most: {  # type: ignore[method-assign]
        peers.given[1]: list(range(len(paths)))
    }
    assert b"".join(ringload.read_many(wanted[:500], peer=peers)) == whole[:500]


def test_a_part_is_a_slice_of_its_file(expected: Expected) -> None:
    whole = expected("small/0/0001")
    size = len(whole)
    parts = [(3, 0), (size - 1, 5), (size, 0), (size, 5), (size + 9, 5)]
    wanted: list[Wanted] = [(PATHS[1], offset, length) for offset, length in parts]
    *found, missing = ringload.read_many([*wanted, (f"{BUCKET}/none", 0, 0)], errors="return")
    assert found == [whole[offset : offset + length] for offset, length in parts]
    assert isinstance(missing, FileNotFoundError)


def test_text_is_not_taken_for_a_list() -> None:
    with pytest.raises(TypeError, match="small"):
        ringload.read_many(f"{BUCKET}/small")
    with pytest.raises(TypeError, match="small"):
        ringload.batches(f"{BUCKET}/small")
    with pytest.raises(ValueError, match="ignore"):
        ringload.batches(PATHS, errors="ignore")  # type: ignore[arg-type]


def test_the_token_is_needed() -> None:
    with pytest.raises(PermissionError):
        ringload.read_many(PATHS[:2], token="another")


def test_peers_are_named_as_on_the_command_line() -> None:
    assert Peers("a, b:5,https://c,HTTPS://d:6/,[::1]").given == [
        "http://a:19999",
        "http://b:5",
        "https://c:19999",
        "https://d:6",
        "http://[::1]:19999",
    ]
    with pytest.raises(ValueError, match="ftp"):
        Peers("ftp://a")


def test_only_peers_of_a_known_authority_are_trusted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = Path(os.environ["RINGLOAD_CA_FILE"])
    monkeypatch.delenv("RINGLOAD_CA_FILE")
    with pytest.raises(ringload.RingloadError, match=r"unknown CA.* ca_file"):
        ringload.read_many(PATHS[:2])
    with pytest.raises(ringload.RingloadError, match="use https"):
        ringload.read_many(PATHS[:2], peer=os.environ["RINGLOAD_PEER"].replace("https:", "http:"))
    with pytest.raises(FileNotFoundError, match="none"):
        ringload.read_many(PATHS[:2], ca_file=tmp_path / "none")
    with pytest.raises(ValueError, match="no certificate"):
        ringload.read_many(PATHS[:2], ca_file=__file__)
    # As Windows saves it, with a remark of a bundle in it.
    other = tmp_path / "authorities.pem"
    other.write_bytes(f"Größe: 1\r\n{file.read_text()}".encode("utf-8-sig"))
    assert len(ringload.read_many(PATHS[:2], ca_file=other)) == 2


def test_a_certificate_that_lacks_an_extension_is_refused_with_a_remedy(tmp_path: Path) -> None:
    (tmp_path / "identity").write_text(os.environ["TEST_LAX_IDENTITY"])
    with HTTPSServer(
        ("127.0.0.1", 0), BaseHTTPRequestHandler, certfile=tmp_path / "identity"
    ) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with pytest.raises(ringload.RingloadError, match=r"Authority Key Identifier: issue it"):
            ringload.read_many(PATHS[:2], peer=f"https://127.0.0.1:{server.server_port}")
        server.shutdown()


def test_the_rest_of_a_broken_answer_comes_from_another_peer(expected: Expected) -> None:
    """The first peer that is asked ends its answer within the second file."""
    whole = expected("small/0/0001")
    head = b'{"name":"a"}'
    frame = len(head).to_bytes(4, "big") + len(whole).to_bytes(8, "big") + head + whole
    sent = frame + frame[:-1]
    with socket.create_server(("127.0.0.1", 0)) as server:
        requests: list[bytes] = []

        def answer() -> None:
            connection, _ = server.accept()
            with connection:
                requests.append(connection.recv(100_000))
                start = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
                connection.sendall(start + f"{len(sent):x}\r\n".encode() + sent + b"\r\n")

        threading.Thread(target=answer, daemon=True).start()
        broken = f"http://127.0.0.1:{server.getsockname()[1]}"
        peers = Peers()
        peers.by_owner = lambda paths, most: {  # type: ignore[method-assign]
            broken: list(range(len(paths)))
        }
        found = ringload.read_many([PATHS[1], PATHS[2], PATHS[3]], peer=peers)
        assert [request[:21] for request in requests] == [b"POST /v1/files/batch "]
        assert b"\r\nIdempotency-Key: " in requests[0]
    assert found == [whole, expected("small/0/0002"), expected("small/0/0003")]


class Stranger(BaseHTTPRequestHandler):
    """A peer of another cluster."""

    def do_GET(self) -> None:
        self.send_response(421 if "X-Ringload-Cluster" in self.headers else 200)
        self.end_headers()
        self.wfile.write(b"{}")


def test_a_package_that_is_too_old_is_warned_and_served(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ringload, "__version__", "0.7.0")
    with pytest.warns(RuntimeWarning, match="runs Ringload 0.7.0"):
        assert "id" in Peers().call("GET", "/v1/self")


def test_a_peer_of_another_cluster_is_passed_over_until_the_own_one_is_gone() -> None:
    peers = Peers()
    peers._cluster = "one that was installed anew"
    assert len(peers.all()) == 3
    with HTTPServer(("127.0.0.1", 0), Stranger) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        peers.given = [f"http://127.0.0.1:{server.server_port}"]
        assert "id" in peers.call("GET", "/v1/self")


def test_file_system(expected: Expected) -> None:
    fs = fsspec.filesystem("ringload")
    assert fs.ls("origin/small", detail=False) == [f"origin/small/{n}" for n in range(7)]
    assert len(fs.find("s3://origin/small/3")) == 100
    assert fs.glob("origin/small/*/0?50") == [f"origin/small/{n}/0{n}50" for n in range(7)]
    whole = expected("large")
    assert fs.info("origin/large")["size"] == len(whole)
    assert fs.cat_file("origin/large", -10) == whole[-10:]
    with fs.open("ringload://origin/large") as file:
        file.seek(1_000_000)
        assert file.read(100_000) == whole[1_000_000:1_100_000]
    assert fs.cat(["origin/small/0/0000", "origin/small/0/0001"]) == {
        f"origin/small/0/{name}": expected(f"small/0/{name}") for name in ("0000", "0001")
    }
    assert fs.cat_ranges(["origin/large"] * 2, [0, 50], [10, 70]) == [whole[:10], whole[50:70]]
    assert fs.isdir("origin/small") and not fs.exists("origin/none")
    with pytest.raises(FileNotFoundError):
        fs.open("origin/none")


def test_files_with_a_copy_on_the_peer_of_this_host_are_read_there(work: str) -> None:
    paths = [f"s3://{work}/{number}" for number in range(20)]
    for path in paths:
        put(path.removeprefix("s3://"))
    first, second, *_ = os.environ["RINGLOAD_PEER"].split(",")

    def readers(peer: str) -> set[str]:
        peers = Peers(peer)
        return {peers.readers_of(path)[0] for path in paths} | set(peers.by_owner(paths, 9))

    ringload.load(f"s3://{work}", on="team=a").wait(timeout=60, progress=False)
    assert readers(first) == {first}
    assert len(readers(second)) > 1
    ringload.load(f"s3://{work}", replicas="all").wait(timeout=60, progress=False)
    assert readers(second) == {second}
    assert ringload.read_many(paths, peer=second) == [b"x"] * len(paths)


def test_the_owner_of_a_file_is_asked() -> None:
    peers = Peers()
    members = {each["id"]: each["address"] for each in peers.call("GET", "/v1/cluster")["members"]}
    for path in PATHS[1:20]:
        segments = peers.call("GET", "/v1/files/placement", {"path": path})["segments"]
        owners = [f"https://{members[owner]}" for owner in segments[0]["owners"]]
        assert peers.owners_of(path, len(owners)) == owners
