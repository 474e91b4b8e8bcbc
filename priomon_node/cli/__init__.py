"""The verbs of an agent. Each is imported when it is used, so that every answer comes at once."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from importlib import import_module
from typing import Any, cast

import click

from priomon_core import __version__
from priomon_core.errors import PriomonError
from priomon_node.settings import deprecated

Section = Mapping[str, str]  # verb -> "module:attribute"

SECTIONS: dict[str, Section] = {
    "Start": {
        "up": "priomon_node.cli.up:up",
        "invite": "priomon_node.cli.common:invite",
        "join": "priomon_node.cli.join:join",
        "reload": "priomon_node.cli.reload:reload",
        "down": "priomon_node.cli.up:down",
        "forget": "priomon_node.cli.common:forget",
    },
    "Look": {
        "top": "priomon_node.cli.common:top",
        **{
            verb: f"priomon_node.cli.common:{verb}"
            for verb in ("nodes", "show", "why", "query", "pick", "watch")
        },
        "history": "priomon_node.cli.history:history",
        "alerts": "priomon_node.cli.alerts:alerts",
    },
    "Repair": {
        "doctor": "priomon_node.cli.doctor:doctor",
        "status": "priomon_node.cli.common:status",
        "keys": "priomon_node.cli.run:keys",
        "keygen": "priomon_node.cli.run:keygen",
    },
    "For scripts and services": {
        "run": "priomon_node.cli.run:run",
        "config": "priomon_node.cli.run:config",
        "leave": "priomon_node.cli.common:leave",
        "healthcheck": "priomon_node.cli.common:healthcheck",
        "completion": "priomon_node.cli:completion",
    },
}


class LazyCommands(Mapping[str, click.Command]):
    """Commands by verb, each imported when it is asked for."""

    def __init__(self, places: Section) -> None:
        self._places = places

    def __getitem__(self, verb: str) -> click.Command:
        module, _, attribute = self._places[verb].partition(":")
        command: click.Command = getattr(import_module(module), attribute)
        return command

    def __iter__(self) -> Iterator[str]:
        return iter(self._places)

    def __len__(self) -> int:
        return len(self._places)


class CommandGroup(click.Group):
    """Verbs in sections, as help shows them."""

    def __init__(self, sections: Mapping[str, Section], **more: Any) -> None:
        super().__init__(
            context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
            **more,
        )
        self.commands = cast(
            Any,
            LazyCommands(
                {verb: place for section in sections.values() for verb, place in section.items()}
            ),
        )
        self._sections = sections
        click.version_option(__version__, prog_name="priomon")(self)

    def list_commands(self, context: click.Context) -> list[str]:
        return [*self.commands]

    def get_command(self, context: click.Context, name: str) -> click.Command | None:
        """A verb by its name, or by one that it had, also where another program has it now."""
        if (now := deprecated.SUBCOMMANDS.get(name)) is None:
            return super().get_command(context, name)
        command: Any = import_module("priomon.command").main
        for word in now.split():
            command = command.get_command(context, word)
        return cast(click.Command, command)

    def invoke(self, context: click.Context) -> Any:
        """Call a verb. Errors become a message and exit code 1.

        Some verbs need libraries that an agent does not.
        """
        try:
            return super().invoke(context)
        except ModuleNotFoundError as error:
            advice = "simulations need it; in a clone of PrioMon: pip install '.[sim]'"
            raise click.ClickException(f"{error.name} is not installed; {advice}") from error
        except PriomonError as error:
            raise click.ClickException(
                "; ".join(filter(None, [str(error), getattr(error, "advice", "")]))
            ) from error

    def format_commands(self, context: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, self.commands))
        for title, section in self._sections.items():
            with formatter.section(title):
                formatter.write_dl(
                    [
                        (verb.ljust(width), self.commands[verb].get_short_help_str(80))
                        for verb in section
                    ]
                )


main = CommandGroup(SECTIONS, help="Run PrioMon on this machine.")


def examples(*lines: str) -> str:
    """The end of a verb's help: what somebody might type."""
    return "\n  ".join(["\b\nExample:" if len(lines) == 1 else "\b\nExamples:", *lines])


@click.command(
    epilog=examples(
        'eval "$(priomon completion bash)"',
        "priomon completion bash > ~/.local/share/bash-completion/completions/priomon",
        "priomon completion fish > ~/.config/fish/completions/priomon.fish",
    )
)
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
@click.pass_context
def completion(context: click.Context, shell: str) -> None:
    """Print a script for the Tab key.

    It then completes verbs, options and the names of machines.
    """
    from click.shell_completion import get_completion_class

    found = get_completion_class(shell)
    assert found is not None
    click.echo(found(context.find_root().command, {}, "priomon", "_PRIOMON_COMPLETE").source())
