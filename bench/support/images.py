"""One client process that reads small files: a pass for each line on stdin, as images.ts asks.

Usage: images.py CLIENT PLACE, where PLACE is an endpoint, peers or a folder. A line has a seed and
names of files; the answer is the number of bytes that were read.
"""

import json
import os
import random
import sys

BUCKET = "images"


def batches(place):
    import ringload

    def read(names):
        paths = [f"s3://{BUCKET}/{name}" for name in names]
        return sum(len(data) for batch in ringload.batches(paths, 256, peer=place) for data in batch)

    return read


def rest(place):
    import urllib3

    peer = urllib3.PoolManager()

    def read(names):
        url = f"{place.split(',')[0]}/v1/files/content?path=s3://{BUCKET}/"
        return sum(len(peer.request("GET", url + name).data) for name in names)

    return read


def s3(place):
    import urllib3

    peer = urllib3.PoolManager()
    url = f"{place}/{BUCKET}/"
    return lambda names: sum(len(peer.request("GET", url + name).data) for name in names)


def cat(place):
    import fsspec

    files = fsspec.filesystem("ringload", peer=place)
    return lambda names: sum(len(files.cat_file(f"{BUCKET}/{name}")) for name in names)


def opened(place):
    import fsspec

    files = fsspec.filesystem("ringload", peer=place)

    def read(name):
        with files.open(f"{BUCKET}/{name}") as file:
            return len(file.read())

    return lambda names: sum(map(read, names))


def boto3(place):
    import boto3
    from botocore import UNSIGNED
    from botocore.config import Config

    s3 = boto3.client(
        "s3",
        endpoint_url=place,
        region_name="us-east-1",
        config=Config(signature_version=UNSIGNED),
        verify=os.environ.get("SSL_CERT_FILE"),
    )
    return lambda names: sum(
        len(s3.get_object(Bucket=BUCKET, Key=name)["Body"].read()) for name in names
    )


def obstore(place):
    import obstore
    from obstore.store import S3Store

    store = S3Store(
        BUCKET,
        endpoint=place,
        region="us-east-1",
        skip_signature=True,
        virtual_hosted_style_request=False,
        client_options={"allow_http": True},
    )
    return lambda names: sum(len(obstore.get(store, name).bytes()) for name in names)


def folder(place):
    def read(names):
        total = 0
        for name in names:
            with open(os.path.join(place, name), "rb") as file:
                total += len(file.read())
        return total

    return read


def main(client, place):
    read = globals()[client](place)
    print("ready", flush=True)
    for line in sys.stdin:
        asked = json.loads(line)
        names = asked["names"]
        random.Random(asked["seed"]).shuffle(names)
        print(read(names), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
