"""A machine without a clone joins with the printed line, runs as a service, and is upgraded.

The machines are containers with a real systemd, pipx and sudo, on a network of their own.
"""

import json
import secrets
import shlex
import shutil
import subprocess
import zipfile
from contextlib import ExitStack
from importlib.metadata import PathDistribution
from io import BytesIO

import pytest

from priomon_core import ROOT, __version__
from priomon_node.installation.wheel import FILE_NAME, build_wheel
from tests.support.docker_engine import ENGINE_SOCKET, IMAGE, docker, own_containers
from tests.support.waiting import WAIT_SECONDS, until

pytestmark = pytest.mark.containers

TAG = "priomon-test-machine"
DOCKERFILE = f"""
FROM {IMAGE}
RUN apt-get update && apt-get install --yes --no-install-recommends curl dbus pipx sudo systemd
COPY requirements.txt constraints.txt /
RUN python -m pip --python /usr/bin/python3 download --dest /wheels \\
      -r requirements.txt -c constraints.txt pip setuptools wheel \\
 && printf '[global]\\nno-index = true\\nfind-links = /wheels\\n' > /etc/pip.conf \\
 && useradd --create-home user && echo 'user ALL=NOPASSWD: ALL' > /etc/sudoers.d/user
STOPSIGNAL SIGRTMIN+3
CMD umount --recursive /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup \\
 && mount --make-rshared / && exec env container=docker /lib/systemd/systemd
"""
SYSTEMD_OPTIONS = (
    "--cap-add=SYS_ADMIN --cap-add=NET_ADMIN --cap-add=SYS_PTRACE --cgroupns=private --tmpfs=/run "
    "--security-opt=apparmor=unconfined --security-opt=seccomp=unconfined"
)
NEXT_VERSION = "99.0.0"
# Turns the user's installation into a later release.
RAISE_VERSION = f"""
cd "$(dirname "$(readlink ~/.local/bin/priomon)")"/../lib/*/site-packages
mv priomon-{__version__}.dist-info priomon-{NEXT_VERSION}.dist-info
sed -i 's/{__version__}/{NEXT_VERSION}/' priomon_core/__init__.py priomon-*/RECORD
"""


class Machine:
    def __init__(self, container):
        self.container = container

    def attempt(self, line):
        """Type a line into a terminal of the user, who has no ~/.local/bin in PATH."""
        command = ["docker", f"--host=unix://{ENGINE_SOCKET}", "exec", "--tty", "--user=user"]
        command += ["--workdir=/tmp", self.container, "sh", "-ec", line]
        return subprocess.run(command, capture_output=True, text=True, timeout=2 * WAIT_SECONDS)

    def run(self, line):
        done = self.attempt(line)
        print(f"$ {line}\n{done.stdout}{done.stderr}")
        assert done.returncode == 0
        return done.stdout

    def invite(self, heading):
        """Return the line that `priomon invite` prints under a heading."""
        output = self.run("sudo priomon invite")
        return output[output.index(heading) :].splitlines()[1]

    def wait_for(self, text, machine):
        until(
            lambda: text in self.attempt(f"sudo priomon show {machine} --json").stdout, interval=1
        )


@pytest.fixture
def containers():
    with own_containers() as made:
        yield made


@pytest.fixture
def machines(tmp_path, containers):
    metadata = zipfile.Path(BytesIO(build_wheel()), f"priomon-{__version__}.dist-info/")
    libraries = [each for each in PathDistribution(metadata).requires if "extra ==" not in each]
    (tmp_path / "requirements.txt").write_text("\n".join(libraries))
    (tmp_path / "Dockerfile").write_text(DOCKERFILE)
    shutil.copy(ROOT / "constraints.txt", tmp_path)
    docker("build", "--quiet", f"--tag={TAG}", str(tmp_path))
    engine = containers.docker_host.removeprefix("unix://")
    with ExitStack() as stack:
        network = docker("network", "create", "--internal", f"{TAG}-{secrets.token_hex(4)}")
        stack.callback(docker, "network", "rm", network)
        options = [*SYSTEMD_OPTIONS.split(), f"--network={network}", f"-v={engine}:{ENGINE_SOCKET}"]
        started = []
        for name in ("first", "second"):
            started.append(Machine(docker("run", "--detach", f"--hostname={name}", *options, TAG)))
            stack.callback(docker, "rm", "--force", started[-1].container)
        yield started


def test_machine_joins_with_one_line_and_is_upgraded_with_another(machines, containers, tmp_path):
    first, second = machines
    (tmp_path / FILE_NAME).write_bytes(build_wheel())
    docker("cp", str(tmp_path / FILE_NAME), f"{first.container}:/wheels")
    first.run(f"pipx install /wheels/{FILE_NAME} && ~/.local/bin/priomon up --service --inspect")
    line = first.invite("To add a machine that has Python")

    # Byte 10 is part of a timestamp, so only the checksum can reveal the change.
    url = shlex.split(line)[3].partition("#")[0]
    second.run(f"curl -fO {url} && printf x | dd of={FILE_NAME} bs=1 seek=10 conv=notrunc")
    changed = second.attempt(line.replace(url, f"file:///tmp/{FILE_NAME}"))
    assert changed.returncode != 0 and "wrong checksum" in changed.stdout

    assert "second is up, and starts at boot" in second.run(f"{line} --log-format json")
    assert second.run("find /opt ! -type l '(' ! -user root -o -perm /022 ')'") == ""
    assert second.run("find ~ -user root") == ""

    second.run("mv ~/.local ~/elsewhere")  # the services need none of the user's files
    docker("stop", "--time=60", second.container)
    shop = containers.start("shop", "sleep 1000")
    docker("start", second.container)
    first.wait_for(shop, "second")
    second.run("mv ~/elsewhere ~/.local")

    first.run(f"{RAISE_VERSION}~/.local/bin/priomon up --service")
    second.run(first.invite("To upgrade"))
    first.wait_for(NEXT_VERSION, "second")
    (copy,) = second.run("ls /opt/priomon-service").split()
    commands = second.run("grep ^ExecStart= /etc/systemd/system/priomon*.service")
    assert commands.count(copy) == 2
    assert json.loads(second.run("cat /etc/priomon/options.json"))["log_format"] == "json"

    first.run("sudo priomon invite --end")
    second.run("pipx reinstall-all")
    assert NEXT_VERSION in second.run("~/.local/bin/priomon --version")

    second.run("sudo priomon down")
    assert second.run("find /opt /usr/local/bin /etc/systemd -name 'priomon*'") == ""


def test_service_reads_a_settings_file_that_an_upgrade_has_made_private(machines, tmp_path):
    machine, file = machines[0], "/etc/priomon/agent.yaml"
    (tmp_path / FILE_NAME).write_bytes(build_wheel())
    docker("cp", str(tmp_path / FILE_NAME), f"{machine.container}:/wheels")
    machine.run("sudo python3 -m venv /opt/priomon")
    machine.run(f"sudo /opt/priomon/bin/pip install /wheels/{FILE_NAME}")
    machine.run("sudo /opt/priomon/bin/priomon up --service")
    machine.run("sudo sed -i /agent.yaml/d /etc/systemd/system/priomon.service")  # as it was
    machine.run(
        f"printf 'notify: http://127.0.0.1:9/s3cret\\ntags: {{a: old}}\\n' | sudo tee {file}"
    )
    docker("cp", str(ROOT / "deploy/debian/postinst"), f"{machine.container}:/postinst")
    machine.run("sudo rm -f /usr/sbin/policy-rc.d && sudo sh /postinst configure 0.14.0")
    assert machine.run(f"stat -c %a {file}").split() == ["600"]
    show = "sudo /opt/priomon/bin/priomon show first --json"
    assert '"old"' in machine.run(show)
    machine.run(f"sudo sed -i s/old/new/ {file} && sudo /opt/priomon/bin/priomon reload")
    assert '"new"' in machine.run(show)
