"""Sphinx's settings for `make site`, and the hooks that let the pages stay plain GitHub Markdown.

The source folder is the root of the repository, so relative links mean the same as on a forge. The navigation is made
from `docs/index.md`: each `##` heading and each bold table cell begins a group, and the links below it are its pages.
"""

import html
import posixpath
import re
from base64 import b64encode
from pathlib import Path
from typing import Any

import mmdr
from docutils import nodes
from markdown_it import MarkdownIt
from markdown_it.tree import SyntaxTreeNode
from sphinx.application import Sphinx
from sphinx.util import logging

project = html_title = "Covey"
root_doc = "README"
include_patterns = ["README.md", "CHANGELOG.md", "SECURITY.md", "CONTRIBUTING.md", "docs/**.md"]
exclude_patterns = [".*", "build", "dist"]  # large folders, which need not be searched

extensions = ["myst_parser"]
myst_heading_anchors = 6
myst_enable_extensions = ["strikethrough"]
myst_disable_syntax = ["myst_role", "myst_line_comment", "myst_block_break", "myst_target"]
smartquotes = False  # it would turn the -- of a flag into a dash
highlight_language = "text"
suppress_warnings = ["misc.highlighting_failure", "myst.strikethrough"]  # examples contain placeholders

html_theme = "furo"
html_static_path = ["static"]
html_css_files = ["covey.css"]
html_search_scorer = str(Path(__file__).with_name("search_scorer.js"))
html_copy_source = html_show_copyright = html_use_index = False

INDEX = "docs/index"
PROJECT_PAGES = ["CHANGELOG", "SECURITY", "CONTRIBUTING"]
DIAGRAM_SCALE_MIN = 0.75  # a diagram that still does not fit scrolls, so that its text stays readable
SIDEBAR_GROUP = re.compile(r'(<p class="caption".*?</p>)(.*?)(?=<p class="caption"|\Z)', re.DOTALL)


def read_groups(index: str) -> dict[str, list[str]]:
    """The pages of each group of the index. A page that is named twice belongs to its first group."""
    group = ""
    group_of = dict[str, str]()
    for node in SyntaxTreeNode(MarkdownIt().enable("table").parse(index)).walk():
        if node.type == "heading" and node.tag == "h2":
            group = node.children[0].content
        elif node.type == "td" and (bold := re.fullmatch(r"\*\*([^*]+)\*\*", node.children[0].content)):
            group = bold[1]
        elif node.type == "link" and group:
            path = str(node.attrs["href"]).partition("#")[0]
            if path.endswith(".md") and "://" not in path:
                group_of.setdefault(posixpath.normpath(f"docs/{path.removesuffix('.md')}"), group)
    for page in PROJECT_PAGES:
        group_of.setdefault(page, "The project")
    groups = dict[str, list[str]]()
    for page, group in group_of.items():
        if page not in (root_doc, INDEX):
            groups.setdefault(group, []).append(page)
    return groups


def format_toctree(*lines: str) -> str:
    """The directive that adds pages to the sidebar, and shows nothing in the page itself."""
    return "\n".join(["\n\n```{toctree}", ":hidden:", *lines, "```\n"])


def add_navigation(app: Sphinx, page: str, source: list[str]) -> None:
    """Append the navigation to the text that Sphinx has read. The files stay as they are."""
    if page == root_doc:
        source[0] += format_toctree("Overview <self>", f"All pages, by task <{INDEX}>")
        for group, pages in read_groups(Path(app.srcdir, f"{INDEX}.md").read_text()).items():
            source[0] += format_toctree(f':caption: "{group}"', *pages)


def fold_navigation(app: Sphinx, page: str, template: str, context: dict[str, Any], tree: object) -> None:
    """Close all groups of the sidebar but the page's own. The theme would list all pages at once."""

    def fold(group: re.Match[str]) -> str:
        state = " open" if "current-page" in group[2] else ""
        return f"<details{state}><summary>{group[1]}</summary>{group[2]}</details>"

    context["furo_navigation_tree"] = SIDEBAR_GROUP.sub(fold, context["furo_navigation_tree"])


def draw_diagrams(app: Sphinx, tree: nodes.document) -> None:
    """Replace Mermaid blocks by pictures, so that the browser needs no script from another host."""
    blocks = [block for block in tree.findall(nodes.literal_block) if block.get("language") == "mermaid"]
    for block in blocks:
        svg = mmdr.render(block.astext()).svg()
        width = float(re.findall(r'viewBox="\S+ \S+ (\S+)', svg)[0])
        picture = (
            f'<img src="data:image/svg+xml;base64,{b64encode(svg.encode()).decode()}" width="{width:.0f}"'
            f' style="min-width: {width * DIAGRAM_SCALE_MIN:.0f}px" alt="{html.escape(block.astext())}">'
        )
        block.replace_self(nodes.raw("", f'<div class="diagram">{picture}</div>', format="html"))


def refuse_remote_images(app: Sphinx, tree: nodes.document) -> None:
    """The site must load nothing from another host."""
    for image in tree.findall(nodes.image):
        if "://" in image["uri"]:
            message = "image %s is on another host; put it into docs/images"
            logging.getLogger(__name__).warning(message, image["uri"], location=image)


def setup(app: Sphinx) -> None:
    """Called by Sphinx."""
    app.connect("source-read", add_navigation)
    app.connect("doctree-read", draw_diagrams)
    app.connect("doctree-read", refuse_remote_images)
    app.connect("html-page-context", fold_navigation, priority=900)  # after the theme has made the sidebar
