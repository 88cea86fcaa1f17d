"""Copies the files that the built book needs from outside docs/, and checks each link and anchor in its HTML."""

import html
import re
import shutil
import sys
from pathlib import Path
from urllib.parse import unquote, urlsplit

from links import COPIES, ROOT

BOOK = (ROOT / "target/book").resolve()


def add_copy(target: Path) -> None:
    source = ROOT / str(target.relative_to(BOOK / COPIES)).removesuffix(".txt")
    if source.is_file():
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, target)


def main() -> None:
    pages = {path: path.read_text() for path in BOOK.rglob("*.html")}
    broken = []
    for page, text in pages.items():
        for link in re.findall(r'<(?:a|img) [^>]*?(?:href|src)="([^"]*)"', text):
            url = urlsplit(html.unescape(link))
            if url.scheme:
                continue
            target = (page.parent / unquote(url.path)).resolve() if url.path else page
            if target.is_relative_to(BOOK / COPIES):
                add_copy(target)
            has_anchor = not url.fragment or f' id="{unquote(url.fragment)}"' in pages.get(target, "")
            if not (target.is_relative_to(BOOK) and target.is_file() and has_anchor):
                broken.append(f"{page.relative_to(BOOK)}: the link {link} leads nowhere")
    sys.exit("\n".join(broken) or None)


if __name__ == "__main__":
    main()
