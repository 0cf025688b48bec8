"""Extracts the code blocks of the manual, so that the suites run what a reader would paste."""

import re
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]


def read_page(page: str) -> str:
    """Returns the text of a page, whose path is relative to the repository."""
    return (REPOSITORY / page).read_text()


def code_blocks(text: str, language: str) -> list[str]:
    """Returns the code blocks in one language. A block in a list item loses the item's indentation."""
    blocks = re.findall(rf"^( *)```{language}\n(.*?)^\1```", text, re.MULTILINE | re.DOTALL)
    return [re.sub(rf"^{indentation}", "", code, flags=re.MULTILINE) for indentation, code in blocks]


def sections(text: str) -> dict[str, str]:
    """Returns the text from each heading to the next one, by heading. A comment in a code block is no heading."""
    found: dict[str, str] = {}
    heading, is_code = "", False
    for line in text.splitlines(keepends=True):
        is_code ^= line.lstrip().startswith("```")
        if not is_code and (match := re.match(r"#+ (.*)", line)):
            heading = match[1]
        else:
            found[heading] = found.get(heading, "") + line
    return found
