"""Cuts the Linux source into passages, and embeds them as a code search would.

A passage's vector is the IDF-weighted mean of its words' token embeddings, centered and normalized.
Such a static embedding keeps the clusters and near-duplicates of real text, and takes a tiny
fraction of the time that running the transformer would.
"""

import array
import itertools
import json
import re
import tarfile

import numpy as np

from bench.harness import BenchError, dataset
from bench.harness.reporting import print_status
from vectron.embedding_server import limit_hub_timeout

MODEL = "sentence-transformers/all-mpnet-base-v2"
QUERY_COUNT = 1000
_PASSAGE_CHARS_MIN = 700  # A passage ends with the line that reaches this length.
_PASSAGE_CHARS_MAX = 2000
_DISTINCT_WORDS_MIN = 8
_BLOCK_ROWS = 20_000
_CENTER_SAMPLE_ROWS = 20_000
_WORD = re.compile(r"[a-z]{2,20}")
_EMAIL_ADDRESS = re.compile(r"\S+@\S+")


def is_generated(directory):
    return (directory / "base.fvecs").exists()


def generate(archive, directory, rows):
    """Writes the first `rows` passages of the tar file `archive` to `directory`.

    Up to QUERY_COUNT evenly spaced passages are held out as queries, each with the `row` that it
    precedes. Raises BenchError if the archive is missing or has too few passages.
    """
    if not archive.is_file():
        raise BenchError(
            f"{directory} has no data set, and {archive} does not exist. Install Debian's package "
            "linux-source-6.1, or name the source archive with --archive."
        )
    embed_words = load_model()
    directory.mkdir(parents=True, exist_ok=True)
    period = max(rows // QUERY_COUNT, 10) + 1
    is_query = []
    vocabulary, word_numbers, offsets = {}, array.array("i"), [0]
    row = 0
    with (
        open(directory / "payloads.jsonl", "w") as payloads,
        open(directory / "queries.jsonl", "w") as queries,
    ):
        for number, (passage, words) in enumerate(_passages(archive)):
            is_query.append(number % period == period // 2 and number < period * QUERY_COUNT)
            word_numbers.extend([vocabulary.setdefault(word, len(vocabulary)) for word in words])
            offsets.append(len(word_numbers))
            if is_query[-1]:
                print(json.dumps(passage | {"row": row}), file=queries)
                continue
            print(json.dumps(passage), file=payloads)
            row += 1
            if row % 100_000 == 0:
                print_status(f"read {row:,} passages")
            if row == rows:
                break
        else:
            raise BenchError(f"{archive} has {row:,} passages, but --rows is {rows:,}")

    print_status(f"embedding {len(is_query):,} passages with {len(vocabulary):,} distinct words")
    blocks = _embed(embed_words(list(vocabulary)), np.frombuffer(word_numbers, np.int32), offsets)
    partial = directory / "partial.fvecs"
    for start, vectors in blocks:
        held_out = np.array(is_query[start : start + len(vectors)])
        mode = "ab" if start else "wb"
        dataset.write_vectors(partial, vectors[~held_out], mode)
        dataset.write_vectors(directory / "query.fvecs", vectors[held_out], mode)
    partial.rename(directory / "base.fvecs")


def load_model():
    """Downloads MODEL, and returns a function from n words to their (n, 768) float32 embeddings."""
    limit_hub_timeout()
    from huggingface_hub import hf_hub_download
    from safetensors import safe_open
    from tokenizers import Tokenizer

    with safe_open(hf_hub_download(MODEL, "model.safetensors"), "np") as weights:
        table = weights.get_tensor("embeddings.word_embeddings.weight")
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json")).compile()

    def embed_words(words):
        vectors = np.empty((len(words), table.shape[1]), np.float32)
        for vector, word in zip(vectors, words):
            tokens = tokenizer.encode(word, add_special_tokens=False, padding=None)
            table[tokens.ids].mean(axis=0, out=vector)
        return vectors

    return embed_words


def _passages(archive):
    """Yields each passage's payload and its distinct words."""
    with tarfile.open(archive, "r|*") as tar:
        for member in tar:
            path = member.name.partition("/")[2]
            # Generated tables of GPU registers would make up a large part of the data set.
            if not member.isfile() or "/asic_reg/" in path:
                continue
            area = "/".join(path.split("/")[:-1][:2])
            for line, text in _cut(tar.extractfile(member).read().decode(errors="ignore")):
                words = dict.fromkeys(_WORD.findall(text.lower()))
                if len(words) >= _DISTINCT_WORDS_MIN:
                    yield {"path": path, "area": area, "line": line, "text": text}, words


def _cut(content):
    """Yields the first line number and the text of each passage of a file."""
    start, line = 0, 1
    while start < len(content):
        end = content.find("\n", start + _PASSAGE_CHARS_MIN) + 1 or len(content)
        text = content[start:end][:_PASSAGE_CHARS_MAX]
        yield line, _EMAIL_ADDRESS.sub("", text) if "@" in text else text
        start, line = end, line + content.count("\n", start, end)


def _embed(word_vectors, word_numbers, offsets):
    """Yields the first passage number and the vectors of each block of passages.

    Passage i has the words `word_numbers[offsets[i]:offsets[i + 1]]`.
    """
    spans = list(itertools.pairwise(offsets))
    word_vectors *= np.log(len(spans) / np.bincount(word_numbers))[:, None]

    def directions(spans):
        sums = [word_vectors[word_numbers[begin:end]].sum(axis=0) for begin, end in spans]
        return dataset.normalized(np.stack(sums))

    center = directions(spans[:: len(spans) // _CENTER_SAMPLE_ROWS + 1]).mean(axis=0)
    for start in range(0, len(spans), _BLOCK_ROWS):
        yield start, dataset.normalized(directions(spans[start : start + _BLOCK_ROWS]) - center)
