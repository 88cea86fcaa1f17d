"""Warns of what an inventory probably does not mean. The warnings have no values, because these may be secrets."""

import difflib

from ..module_utils.common import NO_MERGE, Json
from .cluster import Host

GROUPS = ("minidynamo_servers", "minidynamo_balancers")
# The rest of the section `server` describes one machine.
COMMON_IN_SERVER = ("replace_after", "split_size", "split_load", "split_load_after")


def misspelled_groups(groups: dict[str, list[str]]) -> list[str]:
    used = {host for group in GROUPS for host in groups.get(group, [])}
    return [
        f"the collection ignores the group {group}: did you mean {meant}?"
        for group, hosts in groups.items()
        if set(hosts) - used
        for meant in difflib.get_close_matches(group, GROUPS, n=1, cutoff=0.88)
    ]


def common_settings(host: Host) -> Json:
    """Machines may have their own credentials, so of most variables only the name counts."""
    settings = {
        f"{section}.{name}": value
        for section, values in host.given.get("settings", {}).items()
        for name, value in values.items()
        if section != "server" or name in COMMON_IN_SERVER
    }
    for name, value in host.given.get("environment", {}).items():
        settings[name] = value if name.startswith("MINIDYNAMO_") else "set"
    return settings


def different_settings(hosts: list[Host]) -> list[str]:
    warnings, first = [], common_settings(hosts[0])
    for host in hosts[1:]:
        own = common_settings(host)
        if different := sorted(name for name in first | own if first.get(name) != own.get(name)):
            warnings.append(f"{hosts[0].name} and {host.name} differ in {', '.join(different)}. {NO_MERGE}")
    return warnings


def empty_variables(hosts: list[Host]) -> list[str]:
    empty = {name for host in hosts for name, value in host.given.get("environment", {}).items() if value is None}
    return [f"{name} has no value in minidynamo_environment, so the servers don't get it" for name in sorted(empty)]
