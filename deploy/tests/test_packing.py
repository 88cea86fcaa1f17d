"""The parts of scripts/release that installing this machine's packages does not show."""

import json
import os
import tarfile
import zipfile

import pytest
from packing import guided
from packing.common import Binary, Release, run, write
from packing.elf import check_portable
from packing.npm import build_main_package, build_platform_package
from packing.system import build_archive, build_deb
from packing.targets import TARGETS
from packing.wheel import build_wheel, python_version

X86, ARM, MAC, X86_MUSL, ARM_MUSL = TARGETS
RELEASE = Release("1.0.0-rc.1", 1_700_000_000, compressed=False)


def link(folder, function="getpid", option="-lc"):
    """Returns an ELF file that calls a function of the C library."""
    (folder / "a.c").write_text(f"int {function}(); int call() {{ return {function}(); }}")
    run("cc", "-shared", "-fPIC", "a.c", "-Wl,--no-as-needed,-z,max-page-size=65536", option, cwd=folder)
    return folder / "a.out"


@pytest.mark.parametrize(
    ("function", "option", "error"),
    [
        ("getrandom", "-lc", "needs glibc 2.25"),
        ("getpid", "-lgcc_s", "needs libgcc_s.so.1"),
        ("getpid", "-Wl,-z,max-page-size=4096", "pages of 64 KiB"),
    ],
)
def test_a_binary_that_some_system_cannot_load_is_refused(tmp_path, function, option, error):
    with pytest.raises(SystemExit, match=error):
        check_portable(link(tmp_path, function, option), ARM)


def test_a_binary_for_musl_may_need_no_library(tmp_path):
    with pytest.raises(SystemExit, match=r"needs libc\.so\.6, but must be static"):
        check_portable(link(tmp_path), X86_MUSL)


def test_the_packages_of_all_targets_have_different_names(tmp_path):
    linked = link(tmp_path)
    names = []
    for target in TARGETS:
        binary = Binary(target, linked, "")
        names.append(build_archive(RELEASE, binary, "true", tmp_path / target.triple).name)
        names.append(build_platform_package(RELEASE, binary, tmp_path / target.triple).name)
    assert len(set(names)) == 2 * len(TARGETS)


def test_the_deb_describes_its_target_and_not_this_machine(tmp_path, monkeypatch):
    monkeypatch.setenv("DEBEMAIL", "test@example.com")
    binary = Binary(ARM, link(tmp_path), "")
    check_portable(binary.path, ARM)
    fields = run("dpkg-deb", "--field", build_deb(RELEASE, binary, "true", tmp_path), "Architecture", "Depends")
    assert fields == "Architecture: arm64\nDepends: libc6 (>= 2.17), adduser, procps\n"


@pytest.mark.parametrize(
    ("target", "tag", "npm"),
    [
        (X86, "manylinux_2_17_x86_64.manylinux2014_x86_64", [["linux"], ["x64"], ["glibc"]]),
        (ARM, "manylinux_2_17_aarch64.manylinux2014_aarch64", [["linux"], ["arm64"], ["glibc"]]),
        (MAC, "macosx_11_0_arm64", [["darwin"], ["arm64"], None]),
        (X86_MUSL, "musllinux_1_1_x86_64", [["linux"], ["x64"], ["musl"]]),
        (ARM_MUSL, "musllinux_1_1_aarch64", [["linux"], ["arm64"], ["musl"]]),
    ],
)
def test_pip_and_npm_can_choose_by_platform(tmp_path, target, tag, npm):
    binary = Binary(target, link(tmp_path), "")
    wheel = build_wheel(RELEASE, binary, tmp_path)
    assert wheel.name == f"minidynamo-1.0.0rc1-py3-none-{tag}.whl"
    lines = zipfile.Path(wheel, "minidynamo-1.0.0rc1.dist-info/WHEEL").read_text().splitlines()
    assert [line for line in lines if line.startswith("Tag")] == [f"Tag: py3-none-{name}" for name in tag.split(".")]
    with tarfile.open(build_platform_package(RELEASE, binary, tmp_path)) as package:
        manifest = json.load(package.extractfile("package/package.json"))
    assert [manifest.get(field) for field in ("os", "cpu", "libc")] == npm


@pytest.mark.parametrize(("for_registry", "count"), [(False, 0), (True, len(TARGETS))])
def test_the_npm_package_names_the_binaries_only_for_a_registry(tmp_path, for_registry, count):
    with tarfile.open(build_main_package(RELEASE, for_registry, tmp_path)) as package:
        manifest = json.load(package.extractfile("package/package.json"))
    assert len(manifest.get("optionalDependencies", {})) == count


def test_the_archive_for_macos_is_reproducible_and_needs_no_program_of_linux(tmp_path, monkeypatch):
    binary = Binary(MAC, link(tmp_path), "")
    monkeypatch.setenv("PATH", os.devnull)
    first, second = (build_archive(RELEASE, binary, "/bin/true", tmp_path / name) for name in "ab")
    assert first.name == "minidynamo-1.0.0-rc.1-darwin-arm64.tar.gz"
    assert first.read_bytes() == second.read_bytes()


def test_a_version_that_pip_would_not_understand_is_refused():
    with pytest.raises(SystemExit, match="can't have the version"):
        python_version("1.0.0-nightly")


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """A machine for x86-64 with all that a profile-guided build needs. Returns the file of each part."""
    libraries = tmp_path / "rustlib/lib"
    parts = {
        "tool": tmp_path / "rustlib/bin/llvm-profdata",
        "runtime": libraries / "libprofiler_builtins-0.rlib",
        "zookeeper": tmp_path / "zookeeper.jar",
    }
    for path in parts.values():
        write(path, "", 0o755)
    write(tmp_path / "rustc", f"#!/bin/sh\necho {libraries}\n", 0o755)
    write(tmp_path / "train", f"import os\nprint('' if os.path.exists('{parts['zookeeper']}') else 'no ZooKeeper')\n")
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.delenv("LLVM_PROFDATA", raising=False)
    monkeypatch.setattr(guided, "TRAINING", tmp_path / "train")
    monkeypatch.setattr(guided, "runs_here", lambda target: target not in (ARM, ARM_MUSL))
    return parts


@pytest.mark.parametrize("mode", ["auto", "required"])
@pytest.mark.parametrize("target", [X86, X86_MUSL])
def test_a_binary_that_runs_here_is_profile_guided(machine, capsys, target, mode):
    assert guided.decide(target, mode)
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("target", "mode", "reason"),
    [(X86, "off", "--pgo is off"), (ARM, "required", "can't run it"), (MAC, "required", "only on Linux")],
)
def test_a_plain_binary_is_announced_with_its_reason(machine, capsys, target, mode, reason):
    assert not guided.decide(target, mode)
    printed = capsys.readouterr()
    assert printed.err.startswith(f"building a plain binary for {target.triple}")
    assert reason in printed.err
    # Callers read the packages' paths there.
    assert printed.out == ""


@pytest.mark.parametrize(
    ("part", "advice"), [("tool", "add llvm-tools"), ("runtime", "rustup target add"), ("zookeeper", "no ZooKeeper")]
)
def test_a_missing_part_gives_a_plain_binary_unless_the_optimisation_is_required(machine, capsys, part, advice):
    machine[part].unlink()
    assert not guided.decide(X86, "auto")
    assert advice in capsys.readouterr().err
    with pytest.raises(SystemExit, match=advice):
        guided.decide(X86, "required")


def test_a_variable_names_the_tool_and_must_be_right(machine, monkeypatch):
    monkeypatch.setenv("LLVM_PROFDATA", "/bin/true")
    assert guided.find_tool() == "/bin/true"
    monkeypatch.setenv("LLVM_PROFDATA", "/no/such/tool")
    with pytest.raises(SystemExit, match="LLVM_PROFDATA names no program"):
        guided.decide(X86, "auto")


def test_a_profile_that_rustc_would_ignore_is_refused(tmp_path):
    write(tmp_path / "merged.profdata", "no profile")
    with pytest.raises(SystemExit, match=r"(?s)invalid instrumentation profile.*rustc can't use the profile"):
        guided.check_readable(tmp_path / "merged.profdata")


def test_a_profile_with_the_symbols_of_another_build_is_refused(tmp_path):
    def with_function(name):
        write(tmp_path / f"{name}.c", f"void {name}(void) {{}}")
        run("cc", "-c", f"{name}.c", cwd=tmp_path)
        return tmp_path / f"{name}.o"

    instrumented = with_function("_RNvCs1_5crate3run")
    guided.check_same_functions(instrumented, instrumented)
    with pytest.raises(SystemExit, match="only 0 of the 1 functions"):
        guided.check_same_functions(instrumented, with_function("_RNvCs2_5crate3run"))
