"""Prints the licence texts of the third-party code that is linked into xenon and xenoncli.

Usage: collect.py TARGET    a Rust target, such as x86_64-unknown-linux-musl

Build scripts, procedural macros and test dependencies are not linked, and are left out. The script fails if a crate has neither a
licence file nor an SPDX expression whose standard text the Rust toolchain ships. deny.toml decides which licences are allowed.
"""

import html
import json
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

LICENSE_FILE = re.compile(r"(licen[cs]e|unlicense|copying|copyright|notice)(?!.*\.rs$)", re.IGNORECASE)
# The toolchain ships these crates for the test harness and for procedural macros.
UNLINKED_STD_CRATES = {"getopts", "rustc-literal-escaper"}
HEADER = """\
Third-party licences of xenon and xenoncli for {target}

The programs contain the components below. The numbers in brackets refer to the texts after the list. Where a component offers a
choice of licences, all the texts that it ships are included.
"""


class LicenseError(Exception):
    """A component's licence cannot be documented."""


@dataclass(frozen=True)
class Component:
    name: str
    expression: str
    texts: list[str]


def run(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


def standard_texts(name: str, expression: str, rust_doc: Path) -> list[str]:
    """Returns the standard texts for an SPDX expression. One is enough if the expression only offers alternatives."""
    words = re.findall(r"[\w.+-]+", expression)
    paths = [rust_doc / "licenses" / f"{word}.txt" for word in words if word not in ("AND", "OR", "WITH")]
    known = [path for path in paths if path.is_file()]
    needs_all = "AND" in words or "WITH" in words
    if not known or (needs_all and known != paths):
        raise LicenseError(f"{name} has no licence file, and {rust_doc}/licenses lacks the text for '{expression}'")
    return [read(path) for path in known]


def crates(target: str, rust_doc: Path) -> list[Component]:
    # cargo metadata alone would add the dependencies of features that only other members of the workspace enable.
    tree = run(
        "cargo", "tree", "--locked", "--package=xenon", f"--target={target}", "--edges=normal,no-proc-macro", "--prefix=none"
    )
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={target}"))
    components = []
    for package in metadata["packages"]:
        if package["id"] in metadata["workspace_members"] or (package["name"], f"v{package['version']}") not in linked:
            continue
        name = f"{package['name']} {package['version']}"
        expression = package["license"] or "no SPDX expression"
        root = Path(package["manifest_path"]).parent
        # Subdirectories have the licences of bundled code, as in ring and zstd-sys.
        files = {path for path in root.rglob("*") if LICENSE_FILE.match(path.name) and path.is_file()}
        if package["license_file"]:
            files.add(root / package["license_file"])
        texts = [read(path) for path in sorted(files)]
        if not texts:
            texts = standard_texts(name, expression, rust_doc)
            authors = ", ".join(package["authors"]) or f"the authors of {package['name']}"
            texts.insert(0, f"{name} ships no licence file. It declares {expression}, and is by {authors}.")
        components.append(Component(name, expression, texts))
    return components


def plain_text(markup: str) -> str:
    lines = html.unescape(re.sub(r"<[^>]*>", "", markup)).splitlines()
    return "\n".join(line.strip() for line in lines if line.strip())


def listed_crates(page: str) -> dict[str, Component]:
    """Returns the crates of one of the toolchain's copyright pages by name, each with the texts of its last listed version."""
    found = {}
    for section in page.split("<h3>")[1:]:
        name = re.match(r"\W*([\w-]+?)-\d+\.\d+\.\d+", section)
        expression = re.search(r"<b>License:</b>(.*?)</p>", section)
        texts = [html.unescape(text) for text in re.findall(r"<pre>(.*?)</pre>", section, re.DOTALL)]
        if name and expression and texts:
            found[name[1]] = Component(f"{name[1]} (in the Rust standard library)", expression[1].strip(), texts)
    return found


def standard_library(target: str, rust_doc: Path) -> list[Component]:
    page = read(rust_doc / "COPYRIGHT-library.html")
    in_tree = re.search(r'<h2 id="in-tree-files">.*?</h2>(.*?)<h2', page, re.DOTALL)
    if not in_tree:
        raise LicenseError(f"the layout of {rust_doc}/COPYRIGHT-library.html has changed; update this script")
    name = f"Rust standard library {run('rustc', '--version').split()[1]}"
    texts = [plain_text(in_tree[1])]
    for expression in re.findall(r"<b>License:</b>(.*?)</p>", in_tree[1]):
        texts += standard_texts(name, expression, rust_doc)
    builtins = "MIT AND Apache-2.0 WITH LLVM-exception"
    components = [
        Component(name, "Apache-2.0 OR MIT", texts),
        Component("compiler-builtins (in the Rust standard library)", builtins, standard_texts(name, builtins, rust_doc)),
    ]

    # The library's page omits the crates that print backtraces (seen in 1.95). The compiler's page lists them.
    listed = listed_crates(read(rust_doc / "COPYRIGHT.html")) | listed_crates(page)
    libraries = Path(run("rustc", "--print=target-libdir", f"--target={target}").strip())
    shipped = {path.name.removeprefix("lib").rsplit("-", 1)[0].replace("_", "-") for path in libraries.glob("*.rlib")}
    if not shipped:
        raise LicenseError(f"the standard library for {target} is missing; run: rustup target add {target}")
    return components + [crate for key, crate in listed.items() if key.replace("_", "-") in shipped - UNLINKED_STD_CRATES]


def static_runtime(rust_doc: Path) -> list[Component]:
    """Returns the C libraries that Rust links into programs for a musl target."""
    # The toolchain does not ship musl's notice. This is the file of musl 1.2.5, which Rust 1.95 links.
    musl = read(Path(__file__).with_name("musl-COPYRIGHT"))
    llvm = "Apache-2.0 WITH LLVM-exception AND NCSA"
    return [
        Component("musl libc", "MIT", [musl]),
        Component("LLVM libunwind and startup files", llvm, standard_texts("LLVM", llvm, rust_doc)),
    ]


def render(target: str, components: list[Component]) -> str:
    """Lists the components, and then each distinct text once."""
    numbers: dict[str, int] = {}
    index = []
    sections = []
    for component in sorted(components, key=lambda component: component.name.lower()):
        references = set()
        for text in component.texts:
            words = " ".join(text.split())
            if words not in numbers:
                numbers[words] = len(numbers) + 1
                sections.append(f"\n{'=' * 36} [{numbers[words]}] {'=' * 36}\n\n" + text.rstrip().lstrip("\n"))
            references.add(numbers[words])
        index.append(f"{component.name}: {component.expression} {sorted(references)}")
    return "\n".join([HEADER.format(target=target), *index, *sections]) + "\n"


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    target = sys.argv[1]
    try:
        rust_doc = Path(run("rustc", "--print=sysroot").strip()) / "share/doc/rust"
        if not (rust_doc / "COPYRIGHT-library.html").is_file():
            raise LicenseError(f"{rust_doc} lacks the standard library's notices; use a toolchain from rustup")
        components = crates(target, rust_doc) + standard_library(target, rust_doc)
        if target.endswith("-musl"):
            components += static_runtime(rust_doc)
    except (LicenseError, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"licences: error: {error}")
    sys.stdout.buffer.write(render(target, components).encode())


if __name__ == "__main__":
    main()
