"""Sample documents and bag-of-words embeddings for testing frameworks such as LangChain."""

import math
import re

DIMENSION = 256

# (text, group, year). The first two are near duplicates.
DOCUMENTS = [
    ("resize many photos at once", "graphics", 2021),
    ("resize many photos at once quickly", "graphics", 2022),
    ("crop photos by hand", "graphics", 2023),
    ("play music and resize its window", "sound", 2021),
    ("record music from a microphone", "sound", 2023),
    ("edit text in a terminal", "editors", 2020),
    ("edit music in a terminal", "sound", 2020),
]
# Enough documents that a framework needs several requests to upload them. These documents have no
# words in common with DOCUMENTS.
FILLER = [(f"filler number{i}", "filler", 1800 + i) for i in range(120)]
_word_ids = {}


def count_words(text):
    """Returns word counts, keyed by a unique id for each word."""
    counts = {}
    for word in re.findall(r"\w+", text.lower()):
        word_id = _word_ids.setdefault(word, len(_word_ids))
        counts[word_id] = counts.get(word_id, 0.0) + 1
    return counts


def dense(text):
    """Returns the word counts as a unit vector."""
    counts = count_words(text)
    length = math.sqrt(sum(count * count for count in counts.values()))
    return [counts.get(word_id, 0.0) / length for word_id in range(DIMENSION)]


def sparse(text):
    """Returns the word counts as (indices, values)."""
    counts = count_words(text)
    return list(counts), list(counts.values())
