"""The root-owned copy of an installation. tests/deploy/test_one_line.py runs services from one."""

import os
import site
import subprocess
import sys

import pytest

from priomon_node.installation import root_copy
from priomon_node.installation.root_only import NotRootOnlyError


def test_copy_has_the_libraries_but_nothing_that_leads_back_to_the_user(tmp_path, monkeypatch):
    libraries = tmp_path / "libraries"
    (libraries / "plugin").mkdir(parents=True)
    (libraries / "plugin").chmod(0o777)
    (tmp_path / "cached.py").write_text("print('plugin')")
    (libraries / "plugin/__init__.py").symlink_to(tmp_path / "cached.py")
    (libraries / "hook.pth").write_text("import sys; print('hook')")
    monkeypatch.syspath_prepend(libraries)
    monkeypatch.setattr(site, "getsitepackages", lambda: [str(libraries)])
    monkeypatch.setattr(root_copy, "require_root_only", lambda paths: None)
    umask = os.umask(0o077)
    try:
        copy = root_copy.create_copy().parents[1]
    finally:
        os.umask(umask)

    (tmp_path / "cached.py").write_text("print('changed')")
    assert {path.lstat().st_mode & 0o777 for path in copy.glob("lib/**/*")} == {0o644, 0o755}
    program = "import plugin, priomon_core, priomon_sim; print(priomon_core.ROOT)"
    output = subprocess.check_output([copy / "bin/python", "-I", "-c", program], text=True)
    assert output.startswith(f"plugin\n{copy}/lib")


def test_python_that_a_user_can_change_is_refused_with_advice(monkeypatch):
    def refuse(paths):
        raise NotRootOnlyError("it does not belong to root")

    monkeypatch.setattr(root_copy, "require_root_only", refuse)
    with pytest.raises(root_copy.CopyError, match="--python /usr/bin/python3") as raised:
        root_copy.create_copy()
    assert sys.base_prefix in str(raised.value) and not root_copy.COPIES.exists()


def test_copies_stay_for_as_long_as_a_unit_runs_them(tmp_path):
    for name in ("new", "old", "abandoned"):
        (root_copy.COPIES / name).mkdir(parents=True)
    units = [tmp_path / "new", tmp_path / "old"]
    for unit in units:
        unit.write_text(f"ExecStart={root_copy.COPIES / unit.name}/bin/python")
    root_copy.keep_used_copies(units)
    assert sorted(copy.name for copy in root_copy.COPIES.iterdir()) == ["new", "old"]
    assert root_copy.COMMAND.readlink() == root_copy.COPIES / "new/bin/priomon"

    root_copy.COMMAND.unlink()
    root_copy.COMMAND.symlink_to("/another/priomon")
    root_copy.keep_used_copies([tmp_path / "removed"])
    assert not root_copy.COPIES.exists() and root_copy.COMMAND.is_symlink()
