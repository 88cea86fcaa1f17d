"""Types the commands of a procedure of the manual, and compares their output with the page."""

import re
import textwrap

from lab import ROOT, Lab, blocks, say, until, yaml

# The page of each procedure for Ansible.
PAGES = {
    "A drill": "operating/disaster-recovery.md",
    "One machine is lost": "operating/replacing-a-machine.md",
    "Two machines are lost": "operating/lost-machines.md",
    "All machines are lost": "operating/lost-cluster.md",
    "ZooKeeper's data is lost": "operating/lost-zookeeper-data.md",
    "The backup keys are lost": "operating/lost-backup-keys.md",
    "The folder `certs` is lost": "operating/certificates.md",
}
# It has the variables that these procedures need. Any other page has its own in its first `sh` block.
COMMON_PAGE = "operating/steps.md"
# A reader replaces these words of the page with what an earlier command has printed.
PLACEHOLDERS = {
    "5f0c3a9e71b2d846": r"--from-cluster ([0-9a-f]{16})",
    "UUID": r"minidynamo trigger enable ([0-9a-f -]{36,})",
}


def has_line(output: str, expected: str) -> bool:
    pattern = ".*".join(re.escape(part.strip()) for part in expected.split("…"))
    return any(re.fullmatch(pattern, " ".join(line.split())) for line in output.splitlines())


class Section:
    def __init__(self, lab: Lab, title: str, folder: str = ".", page: str | None = None) -> None:
        text = (ROOT / "docs" / (page or PAGES[title])).read_text().split(f"## {title}\n")[1].split("\n##")[0]
        self.lab, self.title, self.folder = lab, title, folder
        self.definitions = blocks(page or COMMON_PAGE, "sh")[0]
        self.steps = re.split(r"(?m)^\d+\. ", text)[1:]
        self.values: dict[str, str] = {}
        self.done = 0

    def hosts(self) -> dict[str, dict[str, object]]:
        """The lines that the first step puts into the inventory."""
        return yaml.safe_load(re.findall(r"(?s)```yaml\n(.*?)```", self.steps[0])[0])

    def follow(self, last: int | None = None) -> None:
        """Continues up to the step with this number, or to the end."""
        for step in self.steps[self.done : last]:
            self.done += 1
            say(f"{self.title}, step {self.done}")
            printed: list[str] = []
            if "Repeat this step until" in step:
                until(lambda step=step, printed=printed: self.attempt(step, printed), step)
            else:
                assert self.attempt(step, printed), step

    def attempt(self, step: str, printed: list[str]) -> bool:
        """`printed` collects the output of all attempts, because a repeated command may have nothing left to do."""
        console = textwrap.dedent("".join(re.findall(r"(?s)```console\n(.*?) *```", step)))
        for exchange in re.split(r"(?m)^\$ ", console.replace("\n>", ""))[1:]:
            command, *expected = exchange.splitlines()
            shell = self.lab.start(f"set -o pipefail; cd {self.folder}; {self.definitions}{self.fill(command)}")
            printed.append(self.lab.finish(shell))
            for placeholder, pattern in PLACEHOLDERS.items():
                if found := re.search(pattern, printed[-1]):
                    self.values[placeholder] = found[1].strip()
            if shell.returncode != 0 or not all(has_line("".join(printed), self.fill(it)) for it in expected):
                return False
        return True

    def fill(self, text: str) -> str:
        for placeholder, value in self.values.items():
            text = text.replace(placeholder, value)
        return text
