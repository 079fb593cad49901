"""The questions that measure search on the documentation can be answered from it."""

from bench.docs_questions import load_questions
from vectron_tools import ROOT


def test_every_question_has_an_answer():
    pages = [page.read_text(encoding="utf-8") for page in (ROOT / "docs").rglob("*.md")]
    unanswered = [
        each.text for each in load_questions() if not any(map(each.is_answered_by, pages))
    ]
    assert not unanswered, "add the new wording of these answers to bench/docs-questions.jsonl"
