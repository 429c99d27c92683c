"""Runs one step of boto3.test.ts, and raises if anything is wrong. Usage: boto3-steps.py STEP."""

import io
import os
import random
import sys

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import ClientError

MIB = 2**20
BUCKET = os.environ["BUCKET"]
IN_PARTS = TransferConfig(multipart_threshold=5 * MIB, multipart_chunksize=5 * MIB)
LARGE = random.Random(1).randbytes(11 * MIB + 3)
OBJECTS = {
    "read/empty": b"",
    "read/large": LARGE,
    "read/odd é+%20&": b"odd",
    **{f"read/small/{number}": LARGE[number : 1000 * number] for number in range(1, 8)},
}


def connect(url, key_id, secret):
    keys = {"aws_access_key_id": key_id, "aws_secret_access_key": secret}
    return boto3.client("s3", endpoint_url=url, region_name="us-east-1", **keys)


URLS = os.environ["PEER_URLS"].split()
KEY_ID, SECRET = os.environ["PEER_KEYS"].split()
store = connect(*os.environ["STORE"].split())
peer, other_peer = (connect(url, KEY_ID, SECRET) for url in URLS[:2])


def get(client, key, **more):
    return client.get_object(Bucket=BUCKET, Key=key, **more)["Body"].read()


def refusal(client, key, **more):
    try:
        get(client, key, **more)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def listing(client, prefix):
    pages = client.get_paginator("list_objects_v2").paginate(
        Bucket=BUCKET, Prefix=prefix, PaginationConfig={"PageSize": 3}
    )
    return [(it["Key"], it["Size"], it["ETag"]) for page in pages for it in page.get("Contents", [])]


def fill():
    for key, data in OBJECTS.items():
        store.upload_fileobj(io.BytesIO(data), BUCKET, key, Config=IN_PARTS)


def read():
    assert BUCKET in [it["Name"] for it in peer.list_buckets()["Buckets"]]
    listed = listing(peer, "read/")
    assert [key for key, _, _ in listed] == sorted(OBJECTS)
    assert listed == listing(store, "read/")
    top = peer.list_objects_v2(Bucket=BUCKET, Prefix="read/", Delimiter="/")
    assert top["CommonPrefixes"] == [{"Prefix": "read/small/"}]
    store.put_object(Bucket=BUCKET, Key="read/small/3", Body=b"shorter")
    assert listing(peer, "read/") == listing(store, "read/") != listed
    assert get(other_peer, "read/small/3") == b"shorter"
    [entry] = other_peer.list_objects_v2(Bucket=BUCKET, Prefix="read/small/3")["Contents"]
    head = peer.head_object(Bucket=BUCKET, Key="read/small/3")
    assert entry["LastModified"].replace(microsecond=0) == head["LastModified"]


def read_lost():
    for key, data in OBJECTS.items():
        store.delete_object(Bucket=BUCKET, Key=key)
        assert key == "read/small/3" or get(peer, key) == data, key
    assert get(peer, "read/large", Range="bytes=5-5000004") == LARGE[5:5_000_005]
    copy = io.BytesIO()
    other_peer.download_fileobj(BUCKET, "read/large", copy, Config=IN_PARTS)
    assert copy.getvalue() == LARGE

    assert refusal(peer, "read/none") == "NoSuchKey"
    assert refusal(peer, "read/large", IfMatch='"other"') == "PreconditionFailed"
    assert refusal(connect(URLS[0], KEY_ID, "mistyped"), "read/large") == "SignatureDoesNotMatch"


def write():
    def expect(key, data):
        assert get(store, key) == data, key
        assert get(other_peer, key) == data, key

    for data in (b"first", b"second"):
        peer.put_object(Bucket=BUCKET, Key="write/é +", Body=data)
        expect("write/é +", data)
    peer.upload_fileobj(io.BytesIO(LARGE), BUCKET, "write/large", Config=IN_PARTS)
    expect("write/large", LARGE)
    peer.copy({"Bucket": BUCKET, "Key": "write/large"}, BUCKET, "write/copy", Config=IN_PARTS)
    expect("write/copy", LARGE)

    gone = [{"Key": "write/large"}, {"Key": "write/é +"}]
    peer.delete_objects(Bucket=BUCKET, Delete={"Objects": gone})
    for client in (store, other_peer):
        assert [key for key, _, _ in listing(client, "write/")] == ["write/copy"]
        assert refusal(client, "write/large") == "NoSuchKey"


def fill_changing():
    store.put_object(Bucket=BUCKET, Key="changing/a", Body=b"old")


def change():
    store.put_object(Bucket=BUCKET, Key="changing/a", Body=b"new")
    assert refusal(peer, "changing/a", Range="bytes=1-2") == "PreconditionFailed"
    assert get(other_peer, "changing/a", Range="bytes=1-2") == b"ew"


if __name__ == "__main__":
    {it.__name__: it for it in (fill, read, read_lost, write, fill_changing, change)}[sys.argv[1]]()
