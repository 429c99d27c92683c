"""The program of `npm run bench -- gpu`. It runs on Python 3.12 and newer.

Each line of its input is a JSON array with the name of a method of `Job` and its arguments, and
each line of its output has the result. It lives through a whole run, so that no figure includes
the import of PyTorch or the start of CUDA.
"""

import gc
import hashlib
import importlib.util
import io
import json
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import torch
import torch.distributed.checkpoint as dcp
import transformers
from PIL import Image
from safetensors.torch import load_file, save_file
from torchvision import datasets, models, transforms

type Weights = dict[str, torch.Tensor]

HAS_GPU = torch.cuda.is_available()
DEVICE = "cuda:0" if HAS_GPU else "cpu"
# With a GPU, the model is half of Llama 3 8B, and an image is cropped as for ImageNet.
WIDTH, LAYERS, WORDS, SHARD_SIZE = (
    (4096, 16, 128_256, "2500MB") if HAS_GPU else (1024, 4, 32_000, "100MB")
)
BATCH, SIDE = (256, 224) if HAS_GPU else (8, 32)
WORKERS = max(1, len(os.sched_getaffinity(0)) - 2)
CLASSES = 30
DIGEST_PIECE = 1 << 24


def digest_of(weights: Weights) -> str:
    """Changes with each name, shape, type and value, and with the order of the values."""
    digest = hashlib.sha256()
    factors = torch.arange(1, 2 * DIGEST_PIECE, 2, device=DEVICE)
    for name, tensor in sorted(weights.items()):
        pieces = tensor.reshape(-1).view(torch.int16).split(DIGEST_PIECE)
        sums = [int((piece * factors[: len(piece)]).sum()) for piece in pieces]
        digest.update(repr((name, tuple(tensor.shape), tensor.dtype, sums)).encode())
    return digest.hexdigest()


def shards_in(directory: Path) -> list[str]:
    return sorted(str(path) for path in directory.glob("*.safetensors"))


def really_read(weights: Weights) -> Weights:
    """On the CPU a loader may only map the file, so a copy stands in for that into the GPU."""
    return weights if HAS_GPU else {name: tensor.clone() for name, tensor in weights.items()}


def by_load_file(directory: Path) -> Weights:
    weights: Weights = {}
    for shard in shards_in(directory):
        weights |= load_file(shard, device=DEVICE)
    return really_read(weights)


def by_from_pretrained(directory: Path) -> Weights:
    model = transformers.LlamaForCausalLM.from_pretrained(
        directory, device_map=DEVICE, dtype="auto"
    )
    return really_read(model.state_dict())


def by_fastsafetensors(directory: Path) -> Weights:
    from fastsafetensors import fastsafe_open

    with fastsafe_open(shards_in(directory), nogds=True, device=DEVICE) as shards:
        # Its tensors are freed at the end of this block.
        names = shards.keys()
        return {name: shards.get_tensor(name).clone() for name in names}


LOADERS: dict[str, Callable[[Path], Weights]] = {
    "from_pretrained": by_from_pretrained,
    "load_file": by_load_file,
}
if importlib.util.find_spec("fastsafetensors"):
    LOADERS["fastsafetensors"] = by_fastsafetensors


def save_checkpoint(saver: str, weights: Weights, directory: Path) -> None:
    if saver == "torch.save":
        torch.save(weights, directory / "weights.pt")
    elif saver == "save_file":
        save_file(weights, directory / "weights.safetensors")
    else:
        writer = dcp.FileSystemWriter(directory, thread_count=8)
        dcp.save(weights, storage_writer=writer, no_dist=True)


def read_checkpoint(saver: str, like: Weights, directory: Path) -> Weights:
    if saver == "save_file":
        return by_load_file(directory)
    if saver == "torch.save":
        saved: Weights = torch.load(directory / "weights.pt", map_location=DEVICE, mmap=True)
        return saved
    weights = {name: torch.zeros_like(tensor) for name, tensor in like.items()}
    dcp.load(weights, checkpoint_id=directory, no_dist=True)
    return weights


def random_jpeg() -> bytes:
    """Enlarged noise, which has about the size and the dimensions of an image of ImageNet."""
    noise = Image.frombytes("RGB", (210, 160), os.urandom(3 * 210 * 160))
    file = io.BytesIO()
    noise.resize((500, 375), Image.Resampling.BICUBIC).save(file, "JPEG", quality=90)
    return file.getvalue()


def length_of(path: str) -> int:
    return len(Path(path).read_bytes())


def batches_of(images: Any) -> Any:
    return torch.utils.data.DataLoader(
        images,
        batch_size=BATCH,
        shuffle=True,
        num_workers=WORKERS,
        pin_memory=HAS_GPU,
        multiprocessing_context="fork",
    )


class Job:
    def __init__(self) -> None:
        self.model: Weights = {}
        self.digest = ""
        self.loaded: Weights = {}
        self.resnet = models.resnet50().to(DEVICE, memory_format=torch.channels_last)
        self.optimizer = torch.optim.SGD(self.resnet.parameters(), lr=1e-3)

    def describe(self) -> dict[str, object]:
        device = torch.cuda.get_device_name() if HAS_GPU else "no GPU"
        versions = f"PyTorch {torch.__version__}, transformers {transformers.__version__}"
        return {
            "hasGpu": HAS_GPU,
            "loaders": list(LOADERS),
            "text": f"{device}, Python {sys.version.split()[0]}, {versions}, {WORKERS} workers",
        }

    def make_model(self, directory: str, layer_count: int | None) -> int:
        """Returns the bytes of its weights."""
        config = transformers.LlamaConfig(
            hidden_size=WIDTH,
            intermediate_size=WIDTH * 7 // 2,
            num_hidden_layers=layer_count or LAYERS,
            num_key_value_heads=8,
            vocab_size=WORDS,
        )
        with torch.device(DEVICE):
            model = transformers.AutoModelForCausalLM.from_config(config, dtype=torch.bfloat16)
        model.save_pretrained(directory, max_shard_size=SHARD_SIZE)
        self.model = model.state_dict()
        self.digest = digest_of(self.model)
        return sum(tensor.nbytes for tensor in self.model.values())

    def load(self, loader: str, directory: str) -> None:
        self.loaded = LOADERS[loader](Path(directory))

    def check_loaded(self) -> None:
        if digest_of(self.loaded) != self.digest:
            raise ValueError("the weights that have arrived differ from those of the model")
        self.loaded = {}
        gc.collect()

    def save(self, saver: str, directory: str) -> None:
        save_checkpoint(saver, self.model, Path(directory))

    def check_saved(self, saver: str, directory: str) -> None:
        self.loaded = read_checkpoint(saver, self.model, Path(directory))
        self.check_loaded()

    def make_images(self, directory: str, count: int) -> None:
        """Decoders ignore what follows an image, so a number there makes each file unique."""
        jpegs = [random_jpeg() for _ in range(50)]
        for number in range(count):
            path = Path(directory, f"class-{number % CLASSES}", f"{number}.jpg")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(jpegs[number % len(jpegs)] + number.to_bytes(8))

    def warm_up(self, image_count: int) -> None:
        """Lets cuDNN choose its kernels, also for the shorter batch that ends an epoch."""
        torch.backends.cudnn.benchmark = True
        for size in [BATCH, BATCH, image_count % BATCH or BATCH]:
            images = torch.zeros(size, 3, SIDE, SIDE, dtype=torch.uint8)
            self._step(images, torch.zeros(size, dtype=torch.int64))

    def train(self, directory: str) -> int:
        """One epoch. Returns the number of its images."""
        crop = transforms.Compose([transforms.RandomResizedCrop(SIDE), transforms.PILToTensor()])
        count = 0
        for images, labels in batches_of(datasets.ImageFolder(directory, transform=crop)):
            self._step(images, labels)
            count += len(labels)
        return count

    def read(self, directory: str) -> int:
        """As `train`, without decoding and without the model."""
        files = datasets.ImageFolder(directory, loader=length_of)
        return sum(len(labels) for _, labels in batches_of(files))

    def _step(self, images: torch.Tensor, labels: torch.Tensor) -> None:
        pixels = images.to(DEVICE, non_blocking=True).contiguous(memory_format=torch.channels_last)
        with torch.autocast("cuda", torch.bfloat16, enabled=HAS_GPU):
            scores = self.resnet(pixels / 255)
            loss = torch.nn.functional.cross_entropy(scores, labels.to(DEVICE, non_blocking=True))
        self.optimizer.zero_grad()
        loss.backward()
        self.optimizer.step()


def main() -> None:
    # What the libraries print goes to the standard error, and not between the results.
    results = os.fdopen(os.dup(1), "w", buffering=1)
    os.dup2(2, 1)
    job = Job()
    for line in sys.stdin:
        method, *arguments = json.loads(line)
        result = getattr(job, method)(*arguments)
        if HAS_GPU:
            torch.cuda.synchronize()
        print(json.dumps(result), file=results)


if __name__ == "__main__":
    main()
