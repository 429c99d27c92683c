"""A tiny language model in two versions, and a server for it, both on `transformers`.

`make DIRECTORY` writes the versions v1 and v2, and prints what each answers from there.
`serve MODEL [REVISION]` reads the small files, waits for the file that GO names, and only then reads the weights,
as vLLM does. It answers every GET.
"""

import json
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import torch
from tokenizers import Tokenizer, models, pre_tokenizers
from transformers import AutoModelForCausalLM, AutoTokenizer, LlamaConfig, PreTrainedTokenizerFast

WORDS = ["<unk>", "v1", "v2", "hello"]


def write(directory: Path, version: str) -> None:
    torch.manual_seed(WORDS.index(version))
    words = Tokenizer(models.WordLevel({word: at for at, word in enumerate(WORDS)}, "<unk>"))
    words.pre_tokenizer = pre_tokenizers.Whitespace()
    tokenizer = PreTrainedTokenizerFast(tokenizer_object=words)
    tokenizer.chat_template = version + " {{ messages[0].content }}"
    tokenizer.save_pretrained(directory)
    config = LlamaConfig(
        vocab_size=len(WORDS),
        hidden_size=128,
        intermediate_size=256,
        num_hidden_layers=4,
        num_attention_heads=2,
    )
    AutoModelForCausalLM.from_config(config).save_pretrained(directory, max_shard_size="700KB")
    if version == "v1":
        # Only v2 has this file, and a copy of it that stays in a cache would override the template of v1.
        (directory / "chat_template.jinja").unlink()
        settings = directory / "tokenizer_config.json"
        given = json.loads(settings.read_text())
        settings.write_text(json.dumps(given | {"chat_template": tokenizer.chat_template}))


def answer(tokenizer, model) -> dict[str, object]:
    prompt = tokenizer.apply_chat_template([{"role": "user", "content": "hello"}], tokenize=False)
    with torch.no_grad():
        logits = model(tokenizer(prompt, return_tensors="pt").input_ids).logits
    return {"prompt": prompt, "logProbabilities": logits[0, -1].log_softmax(0).tolist()}


def make(directory: str) -> None:
    answers = {}
    for version in ("v1", "v2"):
        path = Path(directory, version)
        write(path, version)
        model = AutoModelForCausalLM.from_pretrained(path)
        answers[version] = answer(AutoTokenizer.from_pretrained(path), model)
    print(f"answers: {json.dumps(answers)}")


def serve(name: str, revision: str = "main") -> None:
    tokenizer = AutoTokenizer.from_pretrained(name, revision=revision)
    print("has the small files", flush=True)
    while not os.path.exists(os.environ["GO"]):
        time.sleep(0.1)
    model = AutoModelForCausalLM.from_pretrained(name, revision=revision)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(answer(tokenizer, model)).encode())

    server = HTTPServer(("127.0.0.1", 0), Handler)
    print(f"listens at {server.server_port}.", flush=True)
    server.serve_forever()


torch.set_num_threads(1)
{"make": make, "serve": serve}[sys.argv[1]](*sys.argv[2:])
