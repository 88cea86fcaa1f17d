"""The keys that encrypt backups.

A machine may have the last copy of a key, and a lost key loses its backups. So a key leaves a machine only if the
cluster confirms that nothing needs it. No flag overrides that. Messages name keys by their ids, which are no secret.
"""

import json
import re
from collections.abc import Callable
from pathlib import Path

from .common import BACKUP_KEYS, Json, Refusal, read
from .store import check_usable
from .system import ETC, parse_settings, parse_variables


def ids_in(text: str) -> list[str]:
    """Oldest first. The check of the settings finds a secret that does not match its id."""
    return re.findall(r"(?m)^\ufeff?\s*([0-9a-f]{16})\s", text.lower())


def file_in(settings: str, environment: str) -> Path | None:
    """The file that a server reads. On a machine that was set up by hand, it can be anywhere."""
    name = parse_variables(environment).get("MINIDYNAMO_BACKUP_KEYS") or parse_settings(settings).get("backup.keys")
    return Path(name) if name else None


def key_states(ask: Callable[..., str]) -> dict[str, str]:
    """Has the keys of one router, and all that are active or needed. Fails if that list could be incomplete."""
    # An unmounted store looks as if it needed no key.
    check_usable(json.loads(ask("status", "--output", "json")))
    listing = json.loads(ask("backup", "key", "list", "--output", "json"))
    if listing["state"] == "unknown":
        raise Refusal(listing["trouble"])
    return {key["id"]: key["state"] for key in listing["keys"]}


def check_kept(file: Path, new_text: str, ask: Callable[..., str]) -> None:
    """Asks the cluster only if a key would go, so that an outage holds up no other change."""
    dropped = sorted(set(ids_in(read(file))) - set(ids_in(new_text)))
    if not dropped:
        return
    advice = f"copy each missing line from {file} on this machine into your cluster/{BACKUP_KEYS}, in the same order"
    try:
        states = key_states(ask)
    except Refusal as refusal:
        raise Refusal(f"can't tell whether backups need key {', '.join(dropped)} ({refusal}): {advice}") from None
    # An interrupted run may have taken an unused key from the router that answers.
    kept = [f"{key} ({states[key]})" for key in dropped if states.get(key, "unused") != "unused"]
    if kept:
        raise Refusal(f"this run would drop backup key {', '.join(kept)}: {advice}")


def check_active(status: Json, ids: list[str]) -> None:
    """The routers must have read these keys, and use the last one unless an operator has turned encryption off."""
    for router in status["routers"]:
        if router.get("backup_keys", ids) != ids:
            raise Refusal(f"{router['address']} has not read {ETC / BACKUP_KEYS}: see `minidynamo status`")
    encryption = status.get("backup_encryption", {})
    if encryption.get("state") != "off" and encryption.get("active_key") not in ids[-1:]:
        reason = encryption.get("trouble") or "see `minidynamo backup key list`"
        raise Refusal(f"the last backup key is not active: {reason}")
