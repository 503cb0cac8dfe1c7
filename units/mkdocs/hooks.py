"""Adapts the manual to MkDocs, which calls these functions."""
import re
from pathlib import Path


def on_config(config):
    """Derives the navigation from the manual's front page, so that there is only one table of contents."""
    manual = Path(config.docs_dir)
    config.nav, listed = [{"Overview": "README.md"}], set()
    sections = re.split(r"(?m)^## (.*)\n", (manual / "README.md").read_text())

    def pages(text):
        found = [page for page in dict.fromkeys(re.findall(r"\]\(([^)#]+\.md)", text)) if page not in listed]
        listed.update(found)
        return found

    for title, text in zip(sections[1::2], sections[2::2]):
        first, *groups = re.split(r"(?m)^(\w[^\n:]*):\n", text)
        entries = pages(first) + [{name: pages(body)} for name, body in zip(groups[::2], groups[1::2])]
        config.nav.append({title: entries})
    config.nav += pages(sections[0])


def on_page_markdown(markdown, **_):
    """Removes the comments that are meant for tests, and escapes that only GitHub needs."""
    # GitHub needs "\\|" even in the code of a table cell. MkDocs would show the backslash.
    markdown = re.sub(
        r"(?m)^\|.*", lambda row: re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row[0]), markdown)
    return re.sub(r"(?m)^ *<!-- (?:test:.*|(?:end )?generated) -->\n", "", markdown)
