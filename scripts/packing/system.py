"""The packages that install into a system: the archive and the .deb.

A binary for another architecture can't run here. So the binary `native` writes the completions and man pages of all.
"""

import email.utils
import os
import sys
from pathlib import Path
from string import Template

from .common import DEPLOY, NOTICES, ROOT, Binary, Release, compress, files_below, run, write, write_licences, write_tar
from .elf import needed_glibc, other_libraries
from .targets import dotted


def install(binary: Binary, native: Path, tree: Path, prefix: str, zsh_folder: str) -> None:
    """Writes the files that the archive and the .deb share. `tree` will be installed as `prefix`."""
    write(tree / "bin/minidynamo", binary.path.read_bytes(), 0o755)
    completions = {
        "bash": "bash-completion/completions/minidynamo",
        "fish": "fish/vendor_completions.d/minidynamo.fish",
        "zsh": f"zsh/{zsh_folder}/_minidynamo",
    }
    for shell, name in completions.items():
        write(tree / "share" / name, run(native, "completions", shell))
    pages = tree / "share/man/man1"
    pages.mkdir(parents=True)
    run(native, "man-pages", pages)
    for page in files_below(pages):
        compress(page)
    if binary.target.system == "linux":
        for unit in files_below(DEPLOY / "systemd"):
            text = unit.read_text().replace("/usr/bin/minidynamo", f"{prefix}/bin/minidynamo")
            write(tree / "lib/systemd/system" / unit.name, text)
    documents = tree / "share/doc/minidynamo"
    for path in [*ROOT.glob("*.md"), *files_below(ROOT / "config"), *files_below(ROOT / "docs")]:
        write(documents / path.relative_to(ROOT), path.read_bytes())
    write(documents / NOTICES, binary.notices)


def build_archive(release: Release, binary: Binary, native: Path, work: Path) -> Path:
    """The archive has the layout of /usr/local, so unpacking it there installs it."""
    target = binary.target
    tree = work / f"minidynamo-{release.version}-{target.system}-{target.machine}{target.suffix}"
    install(binary, native, tree, "/usr/local", "site-functions")
    write(tree / "share/doc/minidynamo/minidynamo.toml", (DEPLOY / "minidynamo.toml").read_bytes())
    write_licences(tree / "share/doc/minidynamo")
    return write_tar(release, tree, f"{tree.name}.tar.gz")


def needed_packages(binary: Path) -> str:
    """Returns the Debian packages of the shared libraries. dpkg-shlibdeps would answer only for this machine."""
    packages = [f"libc6 (>= {dotted(needed_glibc(binary))})"]
    for library in other_libraries(binary):
        # A binary from plain `cargo build` needs this one.
        if library != "libgcc_s.so.1":
            sys.exit(f"{binary} needs {library}, whose Debian package is unknown")
        packages.append("libgcc-s1")
    return ", ".join(packages)


def build_deb(release: Release, binary: Binary, native: Path, work: Path) -> Path:
    tree, sources = work / "tree", DEPLOY / "debian"
    # For dpkg, 1.0.0~rc1 comes before 1.0.0.
    version = release.version.replace("-", "~")
    address = os.environ.get("DEBEMAIL") or run("git", "log", "-1", "--format=%ae").strip()
    maintainer = f"The Mini-DynamoDB authors <{address}>"

    install(binary, native, tree / "usr", "/usr", "vendor-completions")
    write(tree / "etc/minidynamo/minidynamo.toml", (DEPLOY / "minidynamo.toml").read_bytes())
    write(tree / "etc/logrotate.d/minidynamo", (sources / "logrotate").read_bytes())
    write(tree / "etc/needrestart/conf.d/minidynamo.conf", (sources / "needrestart.conf").read_bytes())
    write(tree / "usr/share/lintian/overrides/minidynamo", (sources / "lintian-overrides").read_bytes())
    documents = tree / "usr/share/doc/minidynamo"
    write(documents / "copyright", (sources / "copyright").read_text() + (ROOT / "LICENSE-MIT").read_text())
    signature = f" -- {maintainer}  {email.utils.formatdate(release.time).replace('-0000', '+0000')}"
    entry = f"minidynamo ({version}) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n{signature}\n"
    write(documents / "changelog", entry)
    compress(documents / "changelog")
    compress(documents / NOTICES)

    files = {path.relative_to(tree): path for path in files_below(tree)}
    (tree / "DEBIAN").mkdir()
    architecture = binary.target.debian_architecture
    control = Template((sources / "control").read_text()).substitute(
        version=version,
        architecture=architecture,
        maintainer=maintainer,
        size=sum(path.stat().st_size // 1024 + 1 for path in files.values()),
        libraries=needed_packages(binary.path),
    )
    write(tree / "DEBIAN/control", control)
    write(tree / "DEBIAN/conffiles", "".join(f"/{name}\n" for name in files if name.parts[0] == "etc"))
    write(tree / "DEBIAN/md5sums", run("md5sum", *(name for name in files if name.parts[0] != "etc"), cwd=tree))
    for script in ("preinst", "postinst", "prerm", "postrm"):
        write(tree / "DEBIAN" / script, (sources / script).read_bytes(), 0o755)
    package = work / f"minidynamo_{version}_{architecture}.deb"
    # Ubuntu's default is zstd, which Debian 11 can't unpack.
    run("dpkg-deb", "-Zxz" if release.compressed else "-Znone", "--root-owner-group", "--build", tree, package)
    return package
