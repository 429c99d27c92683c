"""Reads at a peer that says that it is cut off."""

import json
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from ringload.cut_off import CUT_OFF_HEADER
from ringload.peers import Peers

type Start = Callable[[str, bool], str]


@pytest.fixture
def start() -> Iterator[Start]:
    """Starts a server in place of a peer. Each response has its name."""
    servers: list[ThreadingHTTPServer] = []

    def started(name: str, is_cut_off: bool) -> str:
        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                self.send_response(200)
                if is_cut_off:
                    self.send_header(CUT_OFF_HEADER, "true")
                self.end_headers()
                self.wfile.write(json.dumps(name).encode())

            do_POST = do_GET

        servers.append(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=servers[-1].serve_forever, args=[0.01], daemon=True).start()
        return f"127.0.0.1:{servers[-1].server_port}"

    yield started
    for server in servers:
        server.shutdown()
        server.server_close()


def test_a_read_turns_to_a_peer_that_is_not_cut_off(start: Start) -> None:
    names = [start("old", True), start("old", True), start("new", False)]
    assert Peers(names).call("GET", "/v1/files") == "new"
    assert Peers(names).call("POST", "/v1/files/batch", body={}) == "new"
    assert Peers(names).call("POST", "/v1/jobs", body={}) == "old"


def test_a_cut_off_peer_serves_if_no_other_is_better(start: Start) -> None:
    assert Peers([start("old", True), start("other", True)]).call("GET", "/v1/files") == "old"
