"""Builds a binary with profile-guided optimisation, in three stages.

1. `instrument` builds a binary that counts how often each branch is taken.
2. `train` runs bench/train on it, and merges the counts of all its processes into a profile.
3. `optimise` builds again. LLVM inlines and lays out the code by that profile.

The profile knows a function by its symbol, which contains a hash of its crate. Cargo derives that hash from the target,
the features and the settings of its profile `dist`, but not from RUSTFLAGS. So the two builds differ only in those.
"""

import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

from .binaries import compile_program, crates_of
from .common import ROOT, run, write
from .elf import rust_functions
from .targets import Target, runs_here
from .toolchain import library_folder

MODES = ("auto", "required", "off")
STAGES = ("instrument", "train", "optimise")
FOLDER = ROOT / "target/pgo"
TRAINING = ROOT / "bench/train"
TOOL_VARIABLE = "LLVM_PROFDATA"
# The binary's `--version` prints it.
LABEL_VARIABLE = "BUILD_LABEL_OF_MINIDYNAMO"
# LLVM adds the counters before the optimisation at link time, so the profile fits a build with it too.
WITHOUT_LTO = ["-Clto=off", "-Clinker-plugin-lto=no"]
# Zig refuses the option by which rustc links the profiler's runtime. The instrumented binary need not be portable.
SYSTEM_LINKER = "-Clinker=cc"


def why_impossible(target: Target) -> str | None:
    """The reasons that no installation on this machine removes."""
    if not runs_here(target):
        return "this machine can't run it for the training"
    if target.system != "linux":
        return "the training runs only on Linux"
    return None


def find_tool() -> str | None:
    """An llvm-profdata on the PATH is mostly of another LLVM than rustc's, so it does not count."""
    if named := os.environ.get(TOOL_VARIABLE):
        if not (found := shutil.which(named)):
            sys.exit(f"{TOOL_VARIABLE} names no program: correct `{named}`, or unset the variable")
        return os.path.abspath(found)
    libraries = Path(run("rustc", "--print=target-libdir").strip())
    return shutil.which(libraries.with_name("bin") / "llvm-profdata")


def what_is_missing(target: Target) -> str | None:
    if not find_tool():
        return f"llvm-profdata is missing: run `rustup component add llvm-tools`, or set {TOOL_VARIABLE}"
    if not any(library_folder(target).glob("libprofiler_builtins-*")):
        return f"Rust lacks the profiler's runtime: run `rustup target add {target.triple}`"
    return run(sys.executable, TRAINING, "--missing").strip() or None


def decide(target: Target, mode: str) -> bool:
    """Whether the target gets a profile-guided binary. Says why if not."""
    reason = "--pgo is off" if mode == "off" else why_impossible(target)
    if not reason:
        reason = what_is_missing(target)
        if reason and mode == "required":
            sys.exit(f"can't build a profile-guided binary for {target.triple}, because {reason}")
    if reason:
        print(f"building a plain binary for {target.triple}, because {reason}", file=sys.stderr)
    return not reason


def cargo_variables(label: str, *flags: str) -> dict[str, str]:
    """They keep the user's own flags. The encoded form allows spaces in paths."""
    encoded = os.environ.get("CARGO_ENCODED_RUSTFLAGS")
    own = encoded.split("\x1f") if encoded else os.environ.get("RUSTFLAGS", "").split()
    return {"CARGO_ENCODED_RUSTFLAGS": "\x1f".join([*own, *flags]), LABEL_VARIABLE: label}


def check_same_functions(instrumented: Path, optimised: Path) -> None:
    """LLVM silently ignores a profile whose symbols are those of another build."""
    functions = rust_functions(optimised)
    known = functions & rust_functions(instrumented)
    # Some are always unknown: the instrumented binary has inlined them everywhere.
    if len(known) <= len(functions) / 2:
        sys.exit(
            f"the instrumented binary has only {len(known)} of the {len(functions)} functions of {optimised}: "
            "run all stages with the same sources and settings"
        )


class Build:
    """Each stage returns the file that it leaves."""

    def __init__(self, target: Target) -> None:
        self.target = target
        self.folder = FOLDER / target.triple
        self.instrumented = self.folder / "instrumented"
        self.profile = self.folder / "merged.profdata"
        self.optimised = self.folder / "minidynamo"

    def run_all_stages(self) -> Path:
        self.instrument()
        self.train()
        return self.optimise()

    def instrument(self) -> Path:
        self.announce("building with counters")
        # No later stage may take the files of older sources.
        if self.folder.exists():
            shutil.rmtree(self.folder)
        flags = ["-Cprofile-generate", *WITHOUT_LTO, SYSTEM_LINKER, f"-Clink-arg={self.compile_stubs()}"]
        shutil.copy(compile_program(self.target, cargo_variables("instrumented", *flags)), self.instrumented)
        return self.instrumented

    def compile_stubs(self) -> Path:
        """Returns an object file with a function that crashes for each symbol of aws-lc.

        .cargo/config.toml leaves that library out, because only dead code calls it. The counters keep some of that
        code from being removed, so the instrumented binary would not link.
        """
        crate = next(it for it in crates_of(self.target) if it["name"] == "aws-lc-sys")
        bindings = Path(crate["manifest_path"]).with_name("src") / "universal_crypto.rs"
        symbols = sorted(set(re.findall(r'link_name = "(\w+)"', bindings.read_text())))
        source = self.folder / "stubs.c"
        write(source, "".join(f"__attribute__((weak)) void {it}(void) {{ __builtin_trap(); }}\n" for it in symbols))
        run("cc", "-c", "-fPIC", source.name, cwd=self.folder)
        return source.with_suffix(".o")

    def train(self) -> Path:
        self.need(self.instrumented, "instrument")
        self.announce("training")
        self.profile.unlink(missing_ok=True)
        with tempfile.TemporaryDirectory(dir=self.folder) as counts:
            run(sys.executable, TRAINING, "--binary", self.instrumented, "--profiles", counts)
            merged = Path(counts, "merged")
            run(find_tool() or "llvm-profdata", "merge", "-o", merged, *sorted(Path(counts).glob("*.profraw")))
            merged.rename(self.profile)
        return self.profile

    def optimise(self) -> Path:
        self.need(self.profile, "train")
        self.announce("building with the profile")
        built = compile_program(self.target, cargo_variables("profile-guided", f"-Cprofile-use={self.profile}"))
        check_same_functions(self.instrumented, built)
        shutil.copy(built, self.optimised)
        return self.optimised

    def announce(self, work: str) -> None:
        print(f"{self.target.triple}: {work}", file=sys.stderr)

    def need(self, file: Path, stage: str) -> None:
        if not file.exists():
            sys.exit(f"{file} is missing: run `scripts/release --stage {stage}` first")
