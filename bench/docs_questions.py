"""Indexes the documentation, and counts the questions whose answer is among the first hits.

Each question in bench/docs-questions.jsonl lists phrases that state its answer. A hit answers it if
its text contains one of them. Only words are compared, so a judgment does not depend on files,
chunks, line breaks or markup.
"""

import json
import os
import pathlib
import re
from typing import NamedTuple

from bench.harness import reporting
from vectron_tools import ROOT

_HIT_COUNT = 3


def _words(text):
    without_link_targets = re.sub(r"\]\([^)]*\)", " ", text)
    return " ".join(["", *re.findall(r"\w+", without_link_targets.lower()), ""])


class Question(NamedTuple):
    text: str
    answers: list[str]

    def is_answered_by(self, passage):
        words = _words(passage)
        return any(_words(answer) in words for answer in self.answers)


def load_questions():
    rows = map(json.loads, (ROOT / "bench/docs-questions.jsonl").read_text().splitlines())
    return [Question(row["text"], row["metadata"]["answers"]) for row in rows]


def _measure(arguments, directory):
    from qdrant_client import models

    import vectron

    os.environ["VECTRON_BINARY"] = os.fspath(arguments.binary)
    model = arguments.model or vectron.DEFAULT_MODEL
    questions = load_questions()
    missed = {"dense": [], "bm25": [], "hybrid": []}
    with vectron.open(directory / "data") as client:
        summary = vectron.index_folder(client, "docs", arguments.docs, model=model)
        for question in questions:
            searches = {
                field: {"query": models.Document(text=question.text, model=name), "using": field}
                for field, name in (("dense", model), ("bm25", "qdrant/bm25"))
            }
            searches["hybrid"] = {
                "prefetch": [models.Prefetch(**search) for search in searches.values()],
                "query": models.FusionQuery(fusion="rrf"),
            }
            for name, search in searches.items():
                hits = client.query_points("docs", limit=_HIT_COUNT, **search).points
                if not any(question.is_answered_by(hit.payload["text"]) for hit in hits):
                    missed[name].append(question.text)
    return {"chunks": summary.written, "questions": len(questions), "missed": missed}


def _table_rows(result):
    count = result["questions"]
    return [reporting.Row("Chunks", str(result["chunks"]))] + [
        reporting.Row(f"Answered by {_HIT_COUNT} hits, {name}", f"{count - len(missed)} of {count}")
        for name, missed in result["missed"].items()
    ]


def main():
    parser = reporting.make_parser("docs_questions", __doc__)
    parser.add_argument("--docs", type=pathlib.Path, default=ROOT / "docs", help="the folder")
    parser.add_argument("--model", help="a local embedding model (default: the package's)")
    reporting.report(parser.parse_args(), _measure, _table_rows)


if __name__ == "__main__":
    main()
