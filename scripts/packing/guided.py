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
import subprocess
import sys
import tempfile
from pathlib import Path

from .binaries import compile_program, crates_of
from .common import ROOT, run, write
from .elf import rust_functions
from .targets import Target, runs_here
from .toolchain import library_folder

MODES = ("auto", "required", "off")
FOLDER = ROOT / "target/pgo"
TRAINING = ROOT / "bench/train"
TOOL_VARIABLE = "LLVM_PROFDATA"
# The binary's `--version` prints it.
LABEL_VARIABLE = "BUILD_LABEL_OF_MINIDYNAMO"
# LLVM adds the counters before the optimisation at link time, so the profile fits a build with it too.
WITHOUT_LTO = ["-Clto=off", "-Clinker-plugin-lto=no"]
# Zig refuses the option by which rustc links the profiler's runtime. The instrumented binary need not be portable.
SYSTEM_LINKER = "-Clinker=cc"
# Some code can't be trained, such as the kernels for other processors. By default, LLVM would optimise it for size, and
# all other code that is not hot too. With these two options, a function that never ran is compiled as in a plain build.
OMIT_UNUSED_FUNCTIONS = "--sparse"
SHRINK_ONLY_COLD_CODE = "-Cllvm-args=-pgso-cold-code-only"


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
    if not shutil.which("cc"):
        return "a C compiler is missing: run `apt-get install gcc`"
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


def check_readable(profile: Path) -> None:
    """rustc only warns of a profile that it can't read, and then builds a plain binary."""
    compile_nothing = ["rustc", "--crate-type=lib", "--emit=obj=-", f"-Cprofile-use={profile}", "-"]
    done = subprocess.run(compile_nothing, stdin=subprocess.DEVNULL, capture_output=True, cwd=ROOT, check=False)
    if done.returncode != 0 or profile.name.encode() in done.stderr:
        sys.exit(f"{done.stderr.decode()}rustc can't use the profile: take the llvm-profdata of its version of LLVM")


def check_same_functions(instrumented: Path, optimised: Path) -> None:
    """LLVM silently ignores a profile whose symbols are those of another build."""
    functions = rust_functions(optimised)
    known = functions & rust_functions(instrumented)
    # Some are always unknown: the instrumented binary has inlined them everywhere.
    if len(known) <= len(functions) / 2:
        sys.exit(f"the profile fits only {len(known)} of the {len(functions)} functions of {optimised}")


class Build:
    def __init__(self, target: Target) -> None:
        self.target = target
        self.folder = FOLDER / target.triple
        self.instrumented = self.folder / "instrumented"
        self.profile = self.folder / "merged.profdata"

    def run(self) -> Path:
        """Returns cargo's file of the optimised binary."""
        self.instrument()
        self.train()
        return self.optimise()

    def instrument(self) -> None:
        self.announce("building with counters")
        flags = ["-Cprofile-generate", *WITHOUT_LTO, SYSTEM_LINKER, f"-Clink-arg={self.compile_stubs()}"]
        # Moved, so that nobody takes it for the plain binary, which has the same path.
        shutil.move(compile_program(self.target, cargo_variables("instrumented", *flags)), self.instrumented)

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

    def train(self) -> None:
        self.announce("training")
        with tempfile.TemporaryDirectory(dir=self.folder) as counts:
            run(sys.executable, TRAINING, "--binary", self.instrumented, "--profiles", counts)
            files = sorted(Path(counts).glob("*.profraw"))
            run(find_tool() or "llvm-profdata", "merge", OMIT_UNUSED_FUNCTIONS, "-o", self.profile, *files)
        check_readable(self.profile)

    def optimise(self) -> Path:
        self.announce("building with the profile")
        flags = [f"-Cprofile-use={self.profile}", SHRINK_ONLY_COLD_CODE]
        built = compile_program(self.target, cargo_variables("profile-guided", *flags))
        check_same_functions(self.instrumented, built)
        return built

    def announce(self, work: str) -> None:
        print(f"{self.target.triple}: {work}", file=sys.stderr)
