"""Builds a DocC archive for each library product, and merges them into one website. docc.sh runs this program."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from swiftbuild import Build

ROOT = Path(__file__).resolve().parents[2]
UMBRELLA = "Borealis"
CATALOG = ROOT / "Modules/Library/Borealis/Borealis.docc"
PRODUCT_TABLE = CATALOG / "Products.md"
# The section of the umbrella's page that the start page repeats.
PROTOCOLS = "The five protocols"
REDIRECT = """<!doctype html>
<title>Borealis</title>
<meta http-equiv="refresh" content="0; url=documentation/">
<a href="documentation/">The API reference of Borealis</a>
"""


def run(*command: object) -> None:
    """Runs a command, and shows its output only if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}\n{' '.join(words[:3])} failed with exit code {done.returncode}")


def read(path: Path) -> Any:
    return json.loads(path.read_bytes())


def product_pages(manifest: Path) -> dict[str, str]:
    """The Markdown of each library product's first page. A product has the name of its main module."""
    products = {product["name"] for product in read(manifest)["products"] if "library" in product["type"]}
    rows = re.findall(r"(?m)^\| \[(\w+)\]\S+ \| (.+) \| (.+) \|$", PRODUCT_TABLE.read_text())
    pages = {
        name: f"# ``{name}``\n\n{contents}.\n" + ("" if trait == "None" else f"\nIt needs the package trait {trait}.\n")
        for name, trait, contents in rows
    }
    if differing := products ^ pages.keys():
        sys.exit(f"{PRODUCT_TABLE} must have one row for each library product; check {', '.join(sorted(differing))}")
    return pages


class Archives:
    """Builds the archives in the temporary directory `folder`."""

    def __init__(self, build: Build, pages: dict[str, str], folder: Path) -> None:
        build.require(pages)
        self.build, self.pages, self.folder = build, pages, folder
        self.reexports = {product: build.reexports(product) for product in pages}

    def archive(self, product: str) -> Path:
        return self.folder / f"{product}.doccarchive"

    def extract_symbols(self, product: str) -> Path:
        """Includes the modules that the product re-exports, except those that it gets through another product."""
        modules = self.reexports[product] - {product}
        for other in modules & self.pages.keys():
            modules -= self.reexports[other]
        symbols = self.folder / f"{product}.symbols"
        symbols.mkdir()
        run(
            *("swift-symbolgraph-extract", "-module-name", product, *self.build.import_arguments([product])),
            *([f"-experimental-allowed-reexported-modules={','.join(sorted(modules))}"] if modules else []),
            *("-skip-synthesized-members", "-skip-inherited-docs", "-emit-extension-block-symbols"),
            *("-module-cache-path", self.folder / "cache", "-output-dir", symbols),
        )
        return symbols

    def convert(self, product: str) -> str:
        """Builds the archive of a product. That of the umbrella must be first, because the others link to its types."""
        catalog, dependencies = CATALOG, []
        if product != UMBRELLA:
            catalog, dependencies = self.folder / f"{product}.docc", ["--dependency", str(self.archive(UMBRELLA))]
            catalog.mkdir()
            (catalog / f"{product}.md").write_text(self.pages[product])
        run(
            *("docc", "convert", catalog, "--additional-symbol-graph-dir", self.extract_symbols(product)),
            *("--fallback-display-name", product, "--fallback-bundle-identifier", product),
            *("--warnings-as-errors", "--disable-parameters-and-returns-validation"),
            *("--enable-experimental-external-link-support", *dependencies, "--output-path", self.archive(product)),
        )
        return product

    def build_site(self) -> Path:
        print(f"Documenting {len(self.pages)} products. The first is the largest.", flush=True)
        print(f"[ 1/{len(self.pages)}] {self.convert(UMBRELLA)}", flush=True)
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            for number, product in enumerate(pool.map(self.convert, sorted(self.pages.keys() - {UMBRELLA})), start=2):
                print(f"[{number:2}/{len(self.pages)}] {product}", flush=True)
        print("Merging the products.", flush=True)
        site = self.archive("site")
        run(
            *("docc", "merge", *map(self.archive, sorted(self.pages)), "--output-path", site),
            *("--synthesized-landing-page-name", "Borealis API", "--synthesized-landing-page-topics-style", "list"),
        )
        return site


def complete_start_page(site: Path) -> None:
    """Adds a summary and the five protocols to the page of `docc merge`, which only lists the products."""
    path = site / "data/documentation.json"
    page, umbrella = read(path), read(site / "data/documentation/borealis.json")
    protocols = next(section for section in umbrella["topicSections"] if section["title"] == PROTOCOLS)
    products = [identifier for section in page["topicSections"] for identifier in section["identifiers"]]
    page["abstract"] = umbrella["abstract"]
    page["topicSections"] = [protocols, {"title": "Products", "anchor": "Products", "identifiers": products}]
    page["references"] |= {identifier: umbrella["references"][identifier] for identifier in protocols["identifiers"]}
    path.write_text(json.dumps(page))
    # Every page is the same web application, which has no content for the address "/".
    shutil.copy(site / "documentation/borealis/index.html", site / "documentation/index.html")
    (site / "index.html").write_text(REDIRECT)


def check(site: Path) -> None:
    """Checks the catalog's links to other products, which docc treats as web addresses, and lists ungrouped types."""
    broken = [
        f"{article}: the link to /{link} cannot be resolved"
        for article in sorted(CATALOG.rglob("*.md"))
        for link in re.findall(r"\]\(/([^)#]+)", article.read_text())
        if not (site / f"data/{link}.json").exists()
    ]
    if broken:
        sys.exit("\n".join(broken))
    for section in read(site / "data/documentation/borealis.json")["topicSections"]:
        if section.get("generated") and section["title"] != "Extended Modules":
            print("In no API group:", *(identifier.rpartition("/")[2] for identifier in section["identifiers"]))
    print(f"The reference has {len(list(site.glob('data/**/*.json')))} pages, and all links are resolved.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("manifest", type=Path, help="the output of `swift package dump-package`")
    parser.add_argument("build", type=Build, help="a build of all targets with all traits")
    parser.add_argument("folder", type=Path, help="a temporary directory")
    parser.add_argument("output", type=Path, nargs="?", help="the directory that receives the website")
    options = parser.parse_args()
    site = Archives(options.build, product_pages(options.manifest), options.folder).build_site()
    complete_start_page(site)
    check(site)
    if options.output:
        shutil.copytree(site, options.output, dirs_exist_ok=True)


if __name__ == "__main__":
    main()
