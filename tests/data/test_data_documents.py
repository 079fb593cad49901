"""Which files of a folder are read, and which chunks they become. No server is needed."""

import base64
import contextlib
import os
import random
import subprocess

import docx
import psutil
import pytest
from document_files import endless_pdf, pdf, word, word_with_body, write_files

from vectron.data.documents import Cause, reader
from vectron.data.documents.listing import list_folder


@pytest.fixture(autouse=True)
def git_config(tmp_path_factory, monkeypatch):
    """Keeps the user's own ignore rules out. Returns the directory for the test's."""
    home = tmp_path_factory.mktemp("home")
    monkeypatch.setenv("HOME", str(home))
    for variable in ("XDG_CONFIG_HOME", "GIT_CONFIG_GLOBAL"):
        monkeypatch.delenv(variable, raising=False)
    return home


@pytest.fixture(scope="module")
def shared_reader():
    with contextlib.closing(reader.Reader(None)) as shared:
        yield shared


@pytest.fixture
def read(shared_reader, tmp_path):
    """read(name, content) returns the Content of such a file, as found in a folder."""

    def call(name, content, **options):
        files = list_folder(write_files(tmp_path, {name: content}), **options).files
        return shared_reader.read(next(file for file in files if file.path == name))

    return call


def listed(folder, **options):
    return [file.path for file in list_folder(folder, **options).files]


def reasons(folder, **options):
    return {path: skip.reason for path, skip in list_folder(folder, **options).skipped.items()}


def places(content):
    return [(each.page, each.line, each.section, each.text) for each in content.chunks]


def test_ignore_rules_agree_with_git(tmp_path, git_config):
    rng = random.Random(1)
    globs = "a b c * ** *.md a* ? [ab] [!a] [^b].md [[:digit:]] \\#x \\!y z\\  a.m?".split(" ")
    globs = [each + " " * each.endswith("\\") for each in globs if each]
    names = ["a.md", "b.md", "1", "#x", "!y", "z ", "c"]
    directories = ["", "a/", "b/", "a/a/", "a/b/", "b/a/", "a/b/a/"]

    def rules():
        for _ in range(rng.randint(1, 4)):
            path = "/".join(rng.choices(globs, k=rng.choice([1, 1, 2, 3])))
            yield rng.choice(["", "", "!", "/", "!/"]) + path + rng.choice(["", "", "/", "  "])

    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    write_files(git_config, {".gitconfig": "[core]\nexcludesFile = ~/mine", "mine": "/0/b/"})
    write_files(tmp_path, {".git/info/exclude": "/1/a/", ".gitignore": "\ufeff/2/b/\r\nb.md\r\n"})
    for case in range(100):
        files = {directory + name: "" for directory in directories for name in names}
        files |= {f"{each}.gitignore": "\n".join(rules()) for each in ("", "a/", "a/b/")}
        write_files(tmp_path / str(case), files)
    command = ["git", "ls-files", "-z", "--others", "--exclude-standard"]
    by_git = subprocess.check_output(command, cwd=tmp_path, text=True).split("\0")[:-1]
    by_git = sorted(path for path in by_git if not path.endswith(".gitignore"))
    assert 1000 < len(by_git) < 4000 and listed(tmp_path) == by_git
    for case in ("0/", "1/", "2/"):  # The rules of the repository apply in its subdirectories.
        assert [case + path for path in listed(tmp_path / case)] == [
            path for path in by_git if path.startswith(case)
        ]


def test_pattern_cannot_stall_the_listing(tmp_path):
    path = "/".join(["a"] * 30 + ["a" * 200])
    write_files(tmp_path, {".gitignore": f"{'*a' * 30}b\n{'**/a/' * 15}b\n[\n[z-a]\n!", path: ""})
    assert listed(tmp_path) == [path]


def test_secrets_and_generated_files_are_left_out_without_git(tmp_path):
    kept = ["secrets.py", "secrets/README.md", "token.go"]
    left_out = [".env", "prod.env", "tls/server.KEY", "id_rsa", "config/secrets.yml", "token"]
    left_out += ["yarn.lock", "app.min.js", "web/node_modules/a.js", "env/pyvenv.cfg", "env/a.py"]
    left_out += ["db/FORMAT", "db/LOCK", "db/raft/a", "rows.csv"]
    write_files(tmp_path, dict.fromkeys(kept + left_out, "text"))
    assert listed(tmp_path) == listed(tmp_path, exclude=["!*"]) == kept


def test_include_narrows_and_negated_exclude_widens(tmp_path):
    files = ["a.md", "a.py", "book/b.md", "book/c.csv", "out/d.md", "out/.env", ".github/e.md"]
    write_files(tmp_path, dict.fromkeys(files, "") | {".gitignore": "out/"})
    assert listed(tmp_path, include=["*.md"]) == ["a.md", "book/b.md"]
    assert listed(tmp_path, include=["./book"]) == listed(tmp_path, include=["book/*"])
    assert listed(tmp_path, include=["book/", "*.csv"]) == ["book/b.md", "book/c.csv"]
    assert listed(tmp_path, exclude=["*.md", "!a.md"]) == ["a.md", "a.py"]
    widened = listed(tmp_path, exclude=["a.*", "book/", "!out/", "!.github"])
    assert widened == [".github/e.md", "out/d.md"]
    assert listed(tmp_path / "out") == ["d.md"]


def test_links_and_special_files_are_not_followed(tmp_path):
    folder = write_files(tmp_path, {"outside.md": "", "in/a.md": "", "in/piped/b.md": ""}) / "in"
    links = {"loop": ".", "self.md": "self.md", "out.md": "../outside.md", "zero.txt": "/dev/zero"}
    for name, target in links.items():
        (folder / name).symlink_to(target)
    os.mkfifo(folder / "pipe.md")
    os.mkfifo(folder / "piped/.gitignore")
    (folder / os.fsdecode(b"caf\xe9.md")).touch()
    assert listed(folder) == ["a.md", "caf\\xe9.md"]
    assert reasons(folder) == dict.fromkeys(links, "a symbolic link") | {
        "pipe.md": "not a regular file",
        "piped/": ".gitignore: not a regular file",
    }
    assert listed(folder, exclude=[f"!{name}" for name in links]) == [*listed(folder), "out.md"]


def test_file_that_became_a_pipe_does_not_block(shared_reader, tmp_path):
    [file] = list_folder(write_files(tmp_path, {"a.md": ""})).files
    file.location.unlink()
    os.mkfifo(file.location)
    assert shared_reader.read(file).skip.reason == "not a regular file"


@pytest.mark.parametrize(
    ("encoding", "text"),
    [
        ("latin-1", "café au lait"),
        ("latin-1", "A naïve idea"),
        ("cp1252", "“Größe der Tür” kostet 5 €"),
        ("cp1251", "Привет, как дела? Это заметка о погоде."),
        ("shift_jis", "東京の天気は晴れです。明日は雨でしょう。"),
        ("iso-2022-jp", "東京の天気は晴れです。"),
        ("gbk", "今天北京的天气很好，我们去公园散步。"),
        ("euc-kr", "오늘 서울의 날씨는 맑습니다."),
        ("utf-8-sig", "Grüße"),
        ("utf-16", "東京"),
        ("utf-16-le", "Plain notes without a byte order mark"),
        ("utf-16-be", "Привет, как дела? Это заметка"),
        ("utf-32", "Grüße"),
    ],
)
def test_encodings(read, encoding, text):
    assert places(read("a.txt", f"\r\n{text}\r\n".encode(encoding))) == [(None, 2, [], text)]


def test_a_few_damaged_bytes_do_not_change_the_encoding(read):
    [chunk] = read("a.txt", "Grüße aus Köln, schön\0".encode() + b"\xff").chunks
    assert chunk.text == "Grüße aus Köln, schön\ufffd"
    late = read("b.txt", b"plain\n" * 20_000 + "Привет, как дела? Это заметка.".encode("cp1251"))
    assert late.chunks[-1].text.endswith("Это заметка.")


def test_markdown_is_split_at_headings(read):
    text = (
        "# Pumps\n\n## Start\n\nOpen it.\n\n```sh\n# no heading\n```\n\nStop\n----\n\nClose it.\n"
    )
    content = read("a.md", text)
    assert places(content) == [
        (None, 1, ["Pumps", "Start"], text[: text.index("\n\nStop")]),
        (None, 11, ["Pumps", "Stop"], "Stop\n----\n\nClose it."),
    ]
    assert content.chunks[1].indexed_text == "Pumps\n\nStop\n----\n\nClose it."
    titled = read("b.md", "---\ntitle: Guide\nyear: 1\n---\nText\n\n# Start\n\nOpen it.")
    assert [(each.line, each.section) for each in titled.chunks] == [
        (1, ["Guide"]),
        (7, ["Guide", "Start"]),
    ]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.rst", "=====\nPumps\n=====\nAll.\n\nStart\n=====\nOpen it."),
        ("a.adoc", "= Pumps\n\nAll.\n\n\n== Start\nOpen it."),
        ("a.tex", "\\section{Pumps}\n\nAll.\n\n\n\\subsection{Start}\nOpen it."),
    ],
)
def test_headings_of_other_markup(read, name, text):
    sections = [(each.line, each.section) for each in read(name, text).chunks]
    assert sections == [(1, ["Pumps"]), (6, ["Pumps", "Start"])]


@pytest.mark.parametrize("sentence", ["Step {} is done. ", "第{}步已经完成了。", "ขั้นตอนที่{}"])
def test_long_sections_are_split_without_loss(read, sentence):
    sentences = [sentence.format(n) for n in range(1000, 1300)]
    lines = ["# Steps", "", *("".join(sentences[n : n + 100]) for n in (0, 100, 200))]
    chunks = read("a.md", "\n".join(lines)).chunks
    for chunk in chunks:
        assert 100 < len(chunk.text.encode()) <= 1000 or chunk is chunks[-1]
        assert chunk.text.partition("\n")[0] in lines[chunk.line - 1]
        assert "Steps" in chunk.indexed_text
    assert all(any(each.strip() in chunk.text for chunk in chunks) for each in sentences)


def test_long_paragraph_is_split_within_the_time_limit(read):
    text = " ".join(map(str, range(400_000)))
    chunks = read("a.txt", text).chunks
    assert sum(len(chunk.text) for chunk in chunks) >= len(text)
    assert text.startswith(chunks[0].text) and text.endswith(chunks[-1].text)


def test_html_is_read_as_a_browser_shows_it(read):
    page = """<html><head><meta charset="koi8-r"><title>Насос</title><style>p {}</style></head>
        <body><nav><a href="/">Home</a></nav><script>let a = "<p>";</script>
        <h1>Pumps<a href="#p">&para;</a></h1><p><a href="#s">Sizes</a><p>Open <a href="#v">the</a>
        valve &amp; wait.<h2><a href="#s">Sizes</a></h2>
        <table><tr><td>Small<td>1</tr><tr><td>Large<td>2</table><pre>a\n  b</pre>"""
    assert places(read("a.html", page.encode("koi8-r"))) == [
        (None, 1, ["Насос", "Pumps"], "Насос\n\nPumps\n\nOpen the valve & wait."),
        (None, 4, ["Насос", "Pumps", "Sizes"], "Sizes\n\nSmall | 1\nLarge | 2\n\na\n  b"),
    ]


@pytest.mark.parametrize("tag", ["<nav>", "<nav><svg>", '<div role="navigation">'])
def test_unclosed_html_element_does_not_hide_the_page(read, tag):
    page = f"{tag}<h1>Pumps</h1><div>Open it.</div><nav>Next</nav><script>let a;"
    assert places(read("a.html", page)) == [(None, 1, ["Pumps"], "Pumps\n\nOpen it.")]


def test_html_without_text_is_reported(read):
    assert "no text" in read("a.html", "<nav>Home</nav><script>start()</script>").skip.reason


def test_pdf_is_split_at_pages_and_bookmarks(read):
    content = read("a.PDF", pdf([["Open it."], [], ["Wait.", "2 Stop", "Close it.", "3"]], "Stop"))
    assert places(content) == [
        (1, None, [], "Open it."),
        (3, None, [], "Wait."),
        (3, None, ["2 Stop"], "2 Stop\nClose it."),
    ]


def test_word_is_split_at_headings_and_pages(read):
    def build(document):
        document.add_heading("Pumps")
        document.add_paragraph("Open it.")
        document.add_heading("Sizes", 2)
        for cell, text in zip(document.add_table(1, 2).rows[0].cells, ["Small", "1"]):
            cell.text = text
        run = document.add_paragraph().add_run("More.")
        run.element.insert(0, docx.oxml.OxmlElement("w:lastRenderedPageBreak"))

    assert places(read("a.docx", word(build))) == [
        (1, 1, ["Pumps"], "Pumps\n\nOpen it."),
        (1, 3, ["Pumps", "Sizes"], "Sizes\n\nSmall | 1"),
        (2, 5, ["Pumps", "Sizes"], "More."),
    ]


@pytest.mark.parametrize(
    ("name", "header", "function", "footer"),
    [
        ("a.py", "class Pump:", "    # Why.\n    @cached\n    def f{}(self):\n{}", ""),
        (
            "A.java",
            "class Pump {",
            "    /**\n     * Why.\n     */\n    void f{}() {{\n{}\n    }}",
            "}",
        ),
        ("a.cs", "class Pump\n{", "    // Why.\n    void f{}()\n    {{\n{}\n    }}", "}"),
        ("a.rb", "class Pump", "    # Why.\n    def f{}\n{}\n    end", "end"),
    ],
)
@pytest.mark.parametrize("gap", ["\n", "\n\n"])
def test_code_is_split_between_functions(read, name, header, function, footer, gap):
    functions = [
        function.format(n, "\n\n".join(f"        step({n}, {each})" for each in range(length)))
        for n, length in enumerate([30, 2, 40, 25, 35])
    ]
    text = f"{header}\n{gap.join(functions)}\n{footer}"
    chunks = read(name, text).chunks
    assert all(any(each.strip() in chunk.text for chunk in chunks) for each in functions)
    assert [chunk.section for chunk in chunks] == [[]] + [["class Pump"]] * 3
    for chunk in chunks:
        assert "\n".join(text.split("\n")[chunk.line - 1 :]).lstrip().startswith(chunk.text)


def test_encoded_data_and_credentials_are_removed(read):
    picture = random.Random(0).randbytes(5_000_000)
    key = base64.encodebytes(picture[:114]).decode()
    text = (
        f"![chart](data:image/png;base64,{base64.b64encode(picture).decode()})\n"
        f"{base64.encodebytes(picture[:570]).decode()}"
        f"-----BEGIN EC PRIVATE KEY-----\n{key}-----END EC PRIVATE KEY-----\n"
        f"\n# Use {'ghp_' + 'a' * 36}\n\nOr postgres://me:hunter2@db/a, not http://db:80/a@b."
    )
    content = read("a.md", text)
    assert content.had_credentials
    assert content.chunks[0].text.split()[:3] == ["![chart](…)", "…", "[redacted]"]
    assert places(content)[1][1:] == (
        17,
        ["Use [redacted]"],
        "# Use [redacted]\n\nOr postgres://[redacted]@db/a, not http://db:80/a@b.",
    )


_MINIFIED = "".join(f"function f{n}(a){{return a+{n}}};" for n in range(500))
_ENTITIES = "".join(f'<!ENTITY e{n + 1} "{f"&e{n};" * 10}">' for n in range(12))
_BAD_FILES = {
    "noise.md": (lambda: random.Random(0).randbytes(5000), "binary"),
    "zeros.txt": (lambda: bytes(6 << 20), "binary"),
    "long.txt": (lambda: "word " * (2 << 20), "more than 5 MiB of text"),
    "dump.sql": (lambda: "row;\n" * (1 << 20), "more than 1 MiB of text"),
    "bundle.js": (lambda: _MINIFIED, "minified or generated"),
    "empty.pdf": (lambda: b"", "not a valid PDF file"),
    "cut.pdf": (lambda: pdf([["Text"]])[:100], "not a valid PDF file"),
    "locked.pdf": (lambda: pdf([["Text"]], is_encrypted=True), "encrypted"),
    "scan.pdf": (lambda: pdf([[]]), "needs OCR"),
    "locked.docx": (lambda: b"\xd0\xcf\x11\xe0" + bytes(500), "encrypted"),
    "cut.docx": (lambda: word(lambda _: None)[:5000], "not a valid Word file"),
    "laughs.docx": (
        lambda: word_with_body(f'<!DOCTYPE d [<!ENTITY e0 "a">{_ENTITIES}]><d>&e12;</d>'),
        "not a valid Word file",
    ),
}


@pytest.mark.parametrize("name", _BAD_FILES)
def test_bad_file_is_skipped_with_a_reason(read, name):
    make, reason = _BAD_FILES[name]
    content = read(name, make())
    assert reason in content.skip.reason and not content.chunks


def test_file_that_is_asked_for_by_name_may_have_any_shape(read):
    assert read("bundle.js", _MINIFIED, exclude=["!bundle.js"]).chunks


def test_parser_that_hangs_or_crashes_costs_one_file(read, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(reader, "_CPU_S_MIN", 0.3)
        assert read("endless.pdf", endless_pdf()).skip == (Cause.FAILED, "parsing takes too long")
    assert read("a.md", "Text").chunks
    [child] = [
        each for each in psutil.Process().children() if reader.__name__ in str(each.cmdline())
    ]
    child.kill()
    assert "crashed" in read("a.md", "Text").skip.reason
    assert read("a.md", "Text").chunks


def test_pdf_without_the_extra_names_it(tmp_path, monkeypatch):
    write_files(tmp_path, {"pypdfium2.py": "import absent", "in/a.pdf": pdf([["Text"]])})
    monkeypatch.syspath_prepend(tmp_path)
    with contextlib.closing(reader.Reader(None)) as other:
        [file] = list_folder(tmp_path / "in").files
        assert "`documents` extra" in other.read(file).skip.reason
