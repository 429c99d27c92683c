"""Copies a bucket into a folder with AWS's CRT client: ENDPOINT BUCKET FOLDER, or --version.

With https it trusts the authority in SSL_CERT_FILE.
The client has no listing of its own. The objects of a page are requested while the next one is listed.
"""

import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPSConnection
from urllib.parse import quote, urlencode, urlsplit
from xml.etree import ElementTree

import awscrt
from awscrt.http import HttpHeaders, HttpRequest
from awscrt.io import ClientTlsContext, TlsContextOptions
from awscrt.s3 import S3Client, S3RequestTlsMode, S3RequestType

# Each has an open file. The client sends far fewer requests at once.
OBJECT_MAX_COUNT = 512
# The client's default. When it is named, the client does not try to find out the type of the machine.
TARGET_GBPS = 10.0


def pages(connection, bucket):
    query = {"list-type": "2"}
    while True:
        connection.request("GET", f"/{bucket}?{urlencode(query)}")
        page = ElementTree.fromstring(connection.getresponse().read())
        yield [key.text for key in page.iterfind("{*}Contents/{*}Key")]
        query["continuation-token"] = page.findtext("{*}NextContinuationToken")
        if not query["continuation-token"]:
            return


def tls_options():
    options = TlsContextOptions()
    options.override_default_trust_store_from_path(ca_filepath=os.environ["SSL_CERT_FILE"])
    return ClientTlsContext(options).new_connection_options()


def copy(endpoint, bucket, folder):
    scheme, host, *_ = urlsplit(endpoint)
    has_tls = scheme == "https"
    connection = (HTTPSConnection if has_tls else HTTPConnection)(host)
    client = S3Client(
        region="us-east-1",
        tls_mode=S3RequestTlsMode.ENABLED if has_tls else S3RequestTlsMode.DISABLED,
        tls_connection_options=tls_options() if has_tls else None,
        throughput_target_gbps=TARGET_GBPS,
    )
    room = threading.Semaphore(OBJECT_MAX_COUNT)

    def begin(key):
        room.acquire()
        request = HttpRequest("GET", f"/{bucket}/{quote(key)}", HttpHeaders([("Host", host)]))
        return client.make_request(
            type=S3RequestType.GET_OBJECT,
            request=request,
            recv_filepath=f"{folder}/{key}",
            on_done=lambda **_: room.release(),
        ).finished_future

    with ThreadPoolExecutor(1) as sender:
        begun = [sender.submit(list, map(begin, keys)) for keys in pages(connection, bucket)]
    for page in begun:
        for finished in page.result():
            finished.result()


if sys.argv[1] == "--version":
    print(awscrt.__version__)
else:
    copy(*sys.argv[1:])
