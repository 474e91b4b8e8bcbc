"""Lets a new process import the user's code again, where a fork of the caller is impossible."""

import os
import pickle
import sys
from annotationlib import Format, get_annotations
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from io import BytesIO
from types import FunctionType
from typing import Any

lazy from cloudpickle import Pickler

from priomon_core.errors import SettingError
from priomon_sim.user_code.sources import modules_without_file

_refusals: list[SettingError] | None = None  # a list while this process imports the code


class Prelude(str):
    """The name of a new process, which prepares that process when it is unpickled.

    `multiprocessing` unpickles nothing else before it imports the caller's script.
    """

    __slots__ = ()

    def __reduce__(self) -> tuple[Any, ...]:
        return _prepare, (str(self), dict(os.environ))


def _prepare(name: str, environment: dict[str, str]) -> str:
    if _refusals is None:
        os.environ.clear()  # the fork server has the variables of its own start
        os.environ.update(environment)
        _protect_files()
    return name


def _protect_files() -> None:
    global _refusals
    _refusals = []
    sys.addaudithook(_refuse_to_overwrite)


def _refuse_to_overwrite(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "open" and _refusals is not None:
        file, _, flags = arguments
        if flags & os.O_TRUNC and not isinstance(file, int) and os.path.isfile(file):  # noqa: PTH113
            _refusals.append(
                SettingError(
                    f"each run imports your code again, which would overwrite {file}; open it "
                    'with "a", or write it only if it does not exist'
                )
            )
            raise _refusals[0]


@contextmanager
def importing_again(packed: bytes) -> Iterator[None]:
    """Define the classes from `pack_classes`, and keep the block from overwriting any file.

    Other runs may be using that file. Raises `SettingError`, even if the block has caught it.
    """
    global _refusals
    if _refusals is None:
        _protect_files()
    try:
        for cls in pickle.loads(packed) if packed else ():
            setattr(sys.modules[cls.__module__], cls.__qualname__, cls)
        yield
    finally:
        refusals, _refusals = _refusals, None
    if refusals:
        raise refusals[0]


def pack_classes(classes: Iterable[type]) -> bytes:
    """Pickle the classes that have no file, with what they use. Raises `SettingError`."""
    if not (own := [*filter(modules_without_file, classes)]):
        return b""

    class AnnotationPickler(Pickler):  # type: ignore[misc]
        def reducer_override(self, value: Any) -> Any:
            if isinstance(value, type | FunctionType) and value.__module__ == "__main__":
                _settle_annotations(value)
            return super().reducer_override(value)

    try:
        AnnotationPickler(packed := BytesIO()).dump(own)
    except Exception as error:
        raise SettingError(
            f"{own[0].__name__} uses a variable that cannot be sent to another process ({error}); "
            "move both to a module, or use one job"
        ) from None
    return packed.getvalue()


def _settle_annotations(owner: type | FunctionType) -> None:
    """Replace deferred annotations that name a missing type, which cloudpickle would evaluate."""
    try:
        get_annotations(owner)
    except NameError:
        texts = get_annotations(owner, format=Format.STRING)
        owner.__annotations__ = {name: _evaluate(text, owner) for name, text in texts.items()}


def _evaluate(text: str, owner: type | FunctionType) -> Any:
    try:
        return eval(text, vars(sys.modules[owner.__module__]), dict(vars(owner)))
    except NameError:
        return text
