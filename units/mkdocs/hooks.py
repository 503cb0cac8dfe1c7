"""Adapts the manual to MkDocs, which calls these functions."""
import re
from pathlib import Path

from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parent.parent.parent
EXAMPLES = {f"examples/{page.parent.name}.md": page for page in sorted(ROOT.glob("examples/*/README.md"))}
LANGUAGES = {".yaml": "yaml", ".json": "json", ".py": "python", ".swift": "swift"}


def example(page):
    """Returns the README of an example, followed by the files that it links to and by its Swift sources."""
    files = sorted(page.parent.glob("Sources/*/*.swift"))

    def anchor(file):
        return "file-" + re.sub(r"\W", "-", str(file.relative_to(page.parent)))

    def link(match):
        file = page.parent / match[2]
        if file.is_dir():
            return f"`{file.relative_to(ROOT)}`"
        files.append(file)
        return f"[{match[1]}](#{anchor(file)})"

    text = re.sub(r"\[([^]]+)\]\(([^):#]+)\)", link, page.read_text())
    for file in dict.fromkeys(files):
        text += (f"\n## `{file.relative_to(page.parent)}` {{#{anchor(file)}}}\n\n"
                 f"````{LANGUAGES.get(file.suffix, '')}\n{file.read_text()}````\n")
    return text


def on_files(files, config):
    """Adds the parts of the site that have their source outside the manual."""
    contents = {name: example(page) for name, page in EXAMPLES.items()} | {
        "images/logo.svg": (ROOT / "Sources/Agent/CHoldfastDashboard/Files/icon.svg").read_text()}
    for name, content in contents.items():
        files.append(File.generated(config, name, content=content))


def on_config(config):
    """Derives the navigation from the manual's front page, so that there is only one table of contents."""
    manual = Path(config.docs_dir)
    config.nav, listed = [{"Overview": "README.md"}], set()
    sections = re.split(r"(?m)^## (.*)\n", (manual / "README.md").read_text())
    groups = re.findall(r"\]\((\w+\.md)", (manual / "internals/rules/README.md").read_text())
    rules = {"Rules": [f"internals/rules/{page}" for page in dict.fromkeys(["README.md", *groups])]}

    def pages(text):
        found = [page for page in dict.fromkeys(re.findall(r"\]\(([^)#]+\.md)", text)) if page not in listed]
        listed.update(found)
        return [rules if page == "internals/rules/README.md" else page for page in found]

    for title, text in zip(sections[1::2], sections[2::2]):
        first, *groups = re.split(r"(?m)^(\w[^\n:]*):\n", text)
        entries = pages(first) + [{name: pages(body)} for name, body in zip(groups[::2], groups[1::2])]
        config.nav.append({title: entries})
    config.nav.insert(-1, {"Examples": list(EXAMPLES)})
    config.nav += pages(sections[0])


def on_page_markdown(markdown, **_):
    """Removes the comments that are meant for tests, and escapes that only GitHub needs."""
    # GitHub needs "\\|" even in the code of a table cell. MkDocs would show the backslash.
    markdown = re.sub(
        r"(?m)^\|.*", lambda row: re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row[0]), markdown)
    return re.sub(r"(?m)^ *<!-- (?:test:.*|(?:end )?generated) -->\n", "", markdown)
