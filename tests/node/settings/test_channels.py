"""Tests the parsing of the setting `notify`."""

import pytest

from priomon_core.errors import SettingError
from priomon_node.settings.channels import read_channels
from priomon_node.settings.values import RawValue


@pytest.fixture
def channel_file(tmp_path):
    path = tmp_path / "notify"
    path.write_text("smtps://ann:secret@mail.example.org/?to=ann@example.org  # mail\nntfy:topic\n")
    path.chmod(0o600)
    return path


def test_channel_list_can_mix_files_and_inline_channels_without_revealing_secrets(channel_file):
    folder = channel_file.parent
    entries = [RawValue("file:notify", "f:2", folder), RawValue("command:echo a,b", "f:3")]
    channels = read_channels(RawValue(entries, "f:1", folder))
    assert list(map(str, channels)) == ["smtps mail.example.org", "ntfy", "command echo"]
    assert "secret" not in repr(channels)
    assert channels[2].target == "echo a,b"


@pytest.mark.parametrize(
    ("text", "targets"),
    [
        ("ntfy:a, https://hooks.example.org/b", ["a", "https://hooks.example.org/b"]),
        (
            "smtps://example.org/?to=a@example.org,b@example.org,command:page --to a,b, ntfy:x",
            ["smtps://example.org/?to=a@example.org,b@example.org", "page --to a,b", "x"],
        ),
    ],
)
def test_channel_list_is_split_only_at_commas_that_precede_a_new_channel(text, targets):
    assert [channel.target for channel in read_channels(RawValue(text, "x"))] == targets


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("file:notify", "chmod"),
        ("nfty:x y", "expected http, https, ntfy"),
        ("ntfy:", "expected ntfy:DESTINATION"),
    ],
)
def test_invalid_channel_or_world_readable_file_is_rejected(channel_file, text, reason):
    channel_file.chmod(0o644)
    with pytest.raises(SettingError, match=reason):
        read_channels(RawValue(text, "x", channel_file.parent))
