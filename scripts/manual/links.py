"""A preprocessor for mdBook, for the links that leave docs/.

It adds the repository's other pages to the book as chapters. Links to all further files lead to copies of them, which
finish.py adds.
"""

import json
import posixpath
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
# The book's directory for all that is from outside docs/.
COPIES = "repository"
# The pages from outside docs/, each with the page of docs/ that it follows in the book.
ADDED_AFTER = {
    "README.md": "start/installing.md",
    "SECURITY.md": "operating/security.md",
    "CHANGELOG.md": "operating/upgrading.md",
    "examples/grpc/README.md": "reference/grpc.md",
    "CONTRIBUTING.md": "internals/README.md",
    "ARCHITECTURE.md": "internals/README.md",
}


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    for item in items:
        if isinstance(item, dict) and (chapter := item.get("Chapter")):
            yield chapter
            yield from chapters(chapter["sub_items"])


def in_book(file: str) -> str:
    """The book's path for a file of the repository."""
    if file == "docs/SUMMARY.md":
        return "toc.html"
    if file.startswith("docs/"):
        # mdBook makes a README the index of its folder, but leaves the links to it as they are.
        return file.removeprefix("docs/").replace("README.md", "index.md")
    if file in ADDED_AFTER or file.endswith((".svg", ".png")):
        return f"{COPIES}/{file}"
    # Browsers show a .txt, and mdBook would rewrite a link with .md in it.
    return f"{COPIES}/{file.replace('.md', '%2Emd')}.txt"


def redirect(page: str, text: str) -> str:
    """Rewrites the links in the text of a page of the book."""
    is_added = page.startswith(f"{COPIES}/")
    file = page.removeprefix(f"{COPIES}/") if is_added else f"docs/{page}"

    def link(found: re.Match[str]) -> str:
        target = in_book(posixpath.normpath(posixpath.join(posixpath.dirname(file), found[1])))
        anchor = found[2] if target.endswith(".md") else ""
        return f"]({posixpath.relpath(target, posixpath.dirname(page) or '.')}{anchor})"

    return re.sub(r"\]\(([\w./@-]+)((?:#[^)]*)?)\)", link, text)


def add_page(items: list[Any], file: str, follows: str) -> None:
    text = (ROOT / file).read_text()
    [before] = [it for it in chapters(items) if it["source_path"] == follows]
    title = text.partition("\n")[0].removeprefix("# ")
    added = before | {"name": title, "content": text, "path": in_book(file), "source_path": None}
    items.insert(items.index({"Chapter": before}) + 1, {"Chapter": added})


# With arguments, mdBook only asks whether this supports its renderer.
if __name__ == "__main__" and not sys.argv[1:]:
    _, book = json.load(sys.stdin)
    for added_file, followed in ADDED_AFTER.items():
        add_page(book["items"], added_file, followed)
    for it in chapters(book["items"]):
        it["content"] = redirect(it["path"], it["content"])
    json.dump(book, sys.stdout)
