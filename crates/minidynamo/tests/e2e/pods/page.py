"""Types the commands of the manual's pages on Kubernetes, and compares their output with the page."""

import re
import textwrap

import yaml
from kubelet import say
from machines import ROOT
from recovery_page import has_line

# All pages on Kubernetes as one text. The mark between them ends the last section of a page.
PAGE = "\n##\n".join(it.read_text() for it in sorted((ROOT / "docs/operating").glob("kubernetes*.md")))
SECURITY_PAGE = (ROOT / "docs/operating/certificates.md").read_text()
# With these words, a step tells the reader to try again.
REPEATS = re.compile(r"[Rr]epeat (this command|the command|it)|After two minutes")


def text_of(title, page=PAGE):
    return page.split(f"## {title}\n")[1].split("\n##")[0]


def blocks_in(text, language):
    return [textwrap.dedent(it) for it in re.findall(rf"(?s)```{language}\n(.*?) *```", text)]


def blocks_of(title, language):
    return blocks_in(text_of(title), language)


class Section:
    """The numbered steps under a heading. What they say only in words, the caller does between them."""

    def __init__(self, cluster, title, page):
        self.cluster, self.title, self.done = cluster, title, 0
        self.steps = re.split(r"(?m)^\d+\. ", text_of(title, page))[1:]
        # A reader replaces these words of the page with what fits the cluster.
        self.replacements = {}
        self.definitions = ""

    def follow(self, last=None):
        """Continues up to the step with this number, or to the end."""
        for step in self.steps[self.done : last]:
            self.done += 1
            say(f"{self.title}, step {self.done}")
            for example, own in self.replacements.items():
                step = step.replace(example, own)
            for values in blocks_in(step, "yaml"):
                self.cluster.set_values(yaml.safe_load(values))
            for exchange in re.split(r"(?m)^\$ ", "".join(blocks_in(step, "console")))[1:]:
                self.type(exchange, REPEATS.search(step))

    def type(self, exchange, may_repeat):
        first, *rest = exchange.splitlines()
        command = "\n".join([first, *(it[1:] for it in rest if it.startswith(">"))])
        expected = [it for it in rest if not it.startswith(">")]
        if re.match(r"[A-Z]+=\S+$", command):
            self.definitions += f"{command}\n"
        printed = []

        def is_as_on_the_page():
            code, output = self.cluster.attempt(self.definitions + command)
            printed[:] = [command, output]
            return code == 0 and all(has_line(output, it) for it in expected)

        if may_repeat:
            self.cluster.until(is_as_on_the_page, printed)
        else:
            assert is_as_on_the_page(), "\n".join(printed)
