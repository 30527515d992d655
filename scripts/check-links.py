"""Checks that every link and image of the built manual leads to a file and an anchor in it.

Usage: check-links.py DIRECTORY
"""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors and link targets of one HTML file."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.targets: list[str] = []
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src"):
                self.targets.append(value)


def dead_links(root: Path) -> list[str]:
    """Returns a message for each dead link."""
    # The links of the error page are relative to the site's address.
    pages = {path: Page(path) for path in root.rglob("*.html") if path.name != "404.html"}
    if not pages:
        return [f"{root} has no pages"]
    dead = []
    for path, page in pages.items():
        for target in page.targets:
            url = urlsplit(target)
            if url.scheme:
                continue
            file = (path.parent / unquote(url.path)).resolve() if url.path else path
            if not file.is_file() or not file.is_relative_to(root):
                dead.append(f"{path}: {target} is not in the manual")
            elif url.fragment and file in pages and unquote(url.fragment) not in pages[file].anchors:
                dead.append(f"{path}: {target} has no such anchor")
    return dead


if __name__ == "__main__":
    sys.exit("\n".join(dead_links(Path(sys.argv[1]).resolve())) or 0)
