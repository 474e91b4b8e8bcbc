"""The endpoints for the cluster-wide settings."""

from __future__ import annotations

from starlette.requests import Request

from priomon_monitor.configuration.service import Configuration
from priomon_monitor.settings.section import Setting
from priomon_monitor.settings.store import ClusterSettings, redact_setting
from priomon_node.runtime.types import Json
from priomon_node.web.endpoints import endpoint, is_admin, read_json_body
from priomon_node.web.registry import Registry


class SettingsApi:
    """The request handlers."""

    def __init__(self, settings: ClusterSettings, configuration: Configuration) -> None:
        self._settings = settings
        self._configuration = configuration

    def register(self, registry: Registry) -> None:
        """Add the endpoints."""
        registry.endpoints.append(self)
        registry.durable_paths.append("/v1/settings")

    @endpoint("GET /v1/settings")
    def list_settings(self, request: Request) -> Json:
        """Return the cluster-wide settings, and whether the caller may change them."""
        values = self._settings.read()
        return {
            "settings": {name: redact_setting(name, value) for name, value in values.items()},
            "may_change": is_admin(request),
        }

    @endpoint("POST /v1/settings")
    async def update_settings(self, request: Request) -> Json:
        """Change some settings: {"public_url": URL}. null or "" unsets one."""
        changes = await read_json_body(request)
        parse = self._settings.parse
        settings = [Setting(name, parse(name, value)) for name, value in changes.items()]
        self._configuration.change(
            "settings",
            save=[setting for setting in settings if setting.value],
            remove=[setting.name for setting in settings if not setting.value],
        )
        return self.list_settings(request)
