"""The backup store that a server's files name."""

import re
import shlex
from dataclasses import dataclass

from .common import NO_MERGE, Json, Refusal, read, run
from .system import NEW_BINARY, SERVER, SETTINGS, STAGED, VARIABLES, parse_settings, parse_variables

BUCKET_VARIABLES = re.compile(r"AWS_\w+|SSL_CERT_\w+|\w+_PROXY", re.IGNORECASE)


@dataclass
class Store:
    url: str
    # What decides whether the server reaches a bucket, and may use it.
    variables: dict[str, str]


def store_in(settings: str, environment: str) -> Store | None:
    variables = parse_variables(environment)
    url = variables.get("MINIDYNAMO_BACKUP_STORE") or parse_settings(settings).get("backup.store")
    if not url:
        return None
    names = filter(BUCKET_VARIABLES.fullmatch, variables) if url.startswith("s3:") else ()
    return Store(url, {name: variables[name] for name in names})


def check_kept(old: Store | None, new: Store | None) -> None:
    if old and not new:
        raise Refusal(
            f"the inventory drops this server's backup store. {NO_MERGE} "
            "Add backup.store, or run with `-e drop_backup_store=true`"
        )


def check_usable(status: Json) -> None:
    for router in status["routers"]:
        if trouble := router.get("backup_store_trouble"):
            raise Refusal(f"{router['address']} can't use the backup store: {trouble}")


def try_staged() -> None:
    """Lets the new binary use the store, with the user and the variables that systemd will give the server."""
    store = store_in(read(STAGED / SETTINGS.name), read(STAGED / VARIABLES.name))
    if not store:
        return
    inherited = [run("systemctl", "show-environment"), *shlex.split(SERVER.show("Environment"))]
    variables = parse_variables("\n".join(inherited)) | store.variables | {"MINIDYNAMO_BACKUP_STORE": store.url}
    try:
        # That user can't follow the binary's whole path, so the command starts in its folder.
        command = (f"./{NEW_BINARY.name}", "backup", "try-store")
        run(*command, variables=variables, user="minidynamo", folder=NEW_BINARY.parent)
    except Refusal as refusal:
        raise Refusal(f"{refusal}. Nothing was stopped. Correct that, or run with `-e unchecked_store=true`") from None
