"""Imports the user's modules from collected sources, whatever their files contain by now."""

import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import spec_from_file_location
from types import CodeType, ModuleType

from priomon_sim.user_code.imports import is_installed
from priomon_sim.user_code.sources import ModuleSource, Sources

type ImportListener = Callable[[ModuleType], None]


class _Loader(SourceFileLoader):
    def __init__(self, module: str, source: ModuleSource, on_import: ImportListener) -> None:
        super().__init__(module, str(source.file))
        self._content = source.content
        self._on_import = on_import

    def get_code(self, fullname: str) -> CodeType:
        return self.source_to_code(self._content, self.path)

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        self._on_import(module)


class _Finder:
    def __init__(self, sources: Sources, on_import: ImportListener) -> None:
        self._on_import = on_import
        self._sources = portable_sources(sources)

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if source := self._sources.get(name):
            loader = _Loader(name, source, self._on_import)
            # The stubs still require `load_module`, which Python 3.15 has removed.
            return spec_from_file_location(name, source.file, loader=loader)  # type: ignore[arg-type]
        if any(module.startswith(f"{name}.") for module in self._sources):  # has no __init__.py
            return PathFinder.find_spec(name, path) or ModuleSpec(name, None, is_package=True)
        return None


def portable_sources(sources: Sources) -> Sources:
    """Return the sources that can be imported from memory: neither compiled nor installed ones."""
    return {
        module: source
        for module, source in sources.items()
        if source.file.suffix == ".py" and not is_installed(source.file)
    }


@contextmanager
def importing_from(
    sources: Sources, on_import: ImportListener = lambda module: None
) -> Iterator[None]:
    """Take the modules that are not yet imported from `sources`. Their files need not exist."""
    finder = _Finder(sources, on_import)
    sys.meta_path.insert(0, finder)
    try:
        yield
    finally:
        sys.meta_path.remove(finder)


def unload(modules: Iterable[str]) -> dict[str, ModuleType]:
    """Make the next import of these modules run them again, and return those that were loaded."""
    removed = {name: sys.modules.pop(name) for name in modules if name in sys.modules}
    for name in removed:
        package, _, attribute = name.rpartition(".")
        if package in sys.modules:
            vars(sys.modules[package]).pop(attribute, None)
    return removed


@contextmanager
def set_aside(modules: Collection[str]) -> Iterator[None]:
    """Unload modules, and put the original ones back afterwards."""
    originals = unload(modules)
    try:
        yield
    finally:
        unload(modules)
        sys.modules.update(originals)
        for name, module in originals.items():
            package, _, attribute = name.rpartition(".")
            if package in sys.modules:
                vars(sys.modules[package]).setdefault(attribute, module)
