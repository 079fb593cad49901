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
    import vectron

    os.environ["VECTRON_BINARY"] = os.fspath(arguments.binary)
    model = arguments.model or vectron.DEFAULT_MODEL
    questions = load_questions()
    searches = {mode: {"mode": mode} for mode in ("dense", "keyword", "hybrid")}
    if arguments.rerank:
        searches["reranked"] = {"rerank": arguments.rerank}
    missed = {name: [] for name in searches}
    with vectron.open(directory / "data") as client:
        summary = vectron.index_folder(client, "docs", arguments.docs, model=model)
        for question in questions:
            for name, options in searches.items():
                hits = vectron.search(client, "docs", question.text, limit=_HIT_COUNT, **options)
                if not any(question.is_answered_by(hit.text) for hit in hits):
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
    parser.add_argument("--rerank", metavar="MODEL", help="also rerank, with this local model")
    reporting.report(parser.parse_args(), _measure, _table_rows)


if __name__ == "__main__":
    main()
