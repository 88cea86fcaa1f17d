"""Runs once on the operator's computer, at the end. It notes the cluster's id in the folder of keys."""

import shlex
from pathlib import Path

from ansible.plugins.action import ActionBase

from ..module_utils.common import Json, Refusal
from ..plugin_utils.owners import Owners


class ActionModule(ActionBase):  # type: ignore[misc]
    _requires_connection = False

    def run(self, tmp: None = None, task_vars: Json | None = None) -> Json:
        super().run(tmp, task_vars)
        given = {name: str(value) for name, value in self._task.args.items()}
        try:
            former = Owners(Path(given["certs"]).parent, Path(given["inventory"]), given["cluster"]).finish()
        except (Refusal, OSError) as error:
            return {"failed": True, "msg": str(error)}
        if not former:
            return {"changed": False}
        restore = ["minidynamo", "restore", "--everything", "--from-cluster", former]
        access = ["--certs", given["certs"], "--router", f"https://{given['address']}:7400"]
        return {"changed": True, "restore": shlex.join(restore + access)}
