"""epoch.py SOURCE: reads all files once in random order, like an epoch of training, and times it.

SOURCE is a directory, or the URL of a prefix with up to 1,000 objects in a public S3 bucket, such as
http://127.0.0.1:9000/demo/datasets of `ringload sample-store`. Eight threads read in both cases.
"""

import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import quote
from urllib.request import urlopen
from xml.etree import ElementTree


def objects_below(url):
    scheme, _, host, bucket, prefix = url.split("/", 4)
    root = f"{scheme}//{host}/{bucket}"
    listing = ElementTree.parse(urlopen(f"{root}?list-type=2&prefix={quote(prefix)}/"))
    return [f"{root}/{quote(key.text)}" for key in listing.findall(".//{*}Key")]


def size_of(file):
    with file.open("rb") if isinstance(file, Path) else urlopen(file) as stream:
        return len(stream.read())


source = sys.argv[1]
start = time.monotonic()
if "://" in source:
    files = objects_below(source)
else:
    files = [path for path in Path(source).rglob("*") if path.is_file()]
random.shuffle(files)
with ThreadPoolExecutor(8) as pool:
    size = sum(pool.map(size_of, files))
print(f"epoch: {len(files)} files, {size / 2**20:.1f} MiB in {time.monotonic() - start:.1f} s")
