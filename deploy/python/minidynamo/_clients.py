"""Watches where boto3's clients send their calls. A client keeps the address and the keys that it was created with."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

import pytest

AWS_DOMAINS = (".amazonaws.com", ".amazonaws.com.cn", ".api.aws")


def watch_calls(patch: pytest.MonkeyPatch, observe: Callable[[str], None]) -> None:
    """Shows `observe` the URL of each call of DynamoDB before it leaves. Calls that a mock answers never get here."""
    # Without this module, no client exists yet.
    module = sys.modules.get("botocore.httpsession")
    if module is None:
        return
    send = module.URLLib3Session.send

    def watched(session: object, request: Any) -> Any:
        target = request.headers.get("X-Amz-Target", "")
        if target[:8] in ("DynamoDB", b"DynamoDB"):
            observe(request.url)
        return send(session, request)

    patch.setattr(module.URLLib3Session, "send", watched)


def refuse_aws(url: str) -> None:
    """Fails the test. Neither boto3's retries nor an `except Exception` catch that."""
    if (urlsplit(url).hostname or "").endswith(AWS_DOMAINS):
        pytest.fail(
            "minidynamo: a client tried to call DynamoDB at AWS: if a module creates it on import, set "
            "minidynamo_autostart = true, or else pass it the server's config"
        )
