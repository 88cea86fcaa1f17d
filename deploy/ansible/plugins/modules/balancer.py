"""Installs HAProxy, and replaces the cluster's sections in its configuration. A reload keeps open connections."""

import re
from pathlib import Path

from ..module_utils.common import Json, read, run, write
from ..module_utils.machine import Machine, serve
from ..module_utils.system import HOME, Service, install, installed_version

CONFIG = Path("/etc/haproxy/haproxy.cfg")
HAPROXY = Service("haproxy", CONFIG)
# systemd does not keep the time of a reload.
RELOADED = HOME / "haproxy-reloaded"
OUR_SECTIONS = re.compile(r"(?m)^(?:listen minidynamo|backend minidynamo-ready)[ \t]*\n(?:[ \t].*\n?|\n)*")


def configure(_machine: Machine, given: Json) -> Json:
    if not installed_version("haproxy") and not given["check_mode"]:
        install("haproxy")
    old = read(CONFIG)
    new = f"{OUR_SECTIONS.sub('', old).rstrip()}\n\n{given['sections']}"
    reloaded = RELOADED.stat().st_mtime if RELOADED.exists() else 0
    changed = new != old or HAPROXY.is_outdated(reloaded) or not HAPROXY.is_enabled()
    if changed and not given["check_mode"]:
        write(HOME / CONFIG.name, new)
        run("/usr/sbin/haproxy", "-c", "-f", HOME / CONFIG.name)
        write(CONFIG, new, CONFIG.stat().st_mode & 0o777, CONFIG.group())
        HAPROXY.do("enable")
        HAPROXY.do("reload-or-restart")
        RELOADED.touch()
    # Other sections may have passwords.
    return {"changed": changed, "diff": {"before": "".join(OUR_SECTIONS.findall(old)), "after": given["sections"]}}


if __name__ == "__main__":
    serve(configure, {"sections": {"required": True}})
