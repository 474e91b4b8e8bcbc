"""Tests of the advice for a user who may not create namespaces."""

import errno

import pytest

from priomon_lab.kernel import namespaces


@pytest.mark.parametrize(
    ("value", "advice"),
    [
        ("1", "`sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`$"),
        ("0", "as root, or allow unprivileged user namespaces$"),
    ],
)
def test_error_names_the_setting_that_forbids_namespaces(tmp_path, monkeypatch, value, advice):
    def refuse(*_):
        raise OSError(errno.EPERM, "Operation not permitted")

    (tmp_path / "kernel").mkdir()
    (tmp_path / "kernel/apparmor_restrict_unprivileged_userns").write_text(f"{value}\n")
    monkeypatch.setattr("sys.platform", "linux")
    monkeypatch.setattr(namespaces, "SYSCTL", tmp_path)
    monkeypatch.setattr(namespaces, "PACKAGES", {})
    monkeypatch.setattr(namespaces, "_call_libc", refuse)
    with pytest.raises(namespaces.KernelError, match=advice):
        namespaces.leave_host_network()
