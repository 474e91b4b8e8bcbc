"""Command lines that run real reverse proxies with their files in a test's folder."""

from pathlib import Path

# Python code that replaces its process with the program in its arguments.
EXECUTE = "import os, sys; os.execvp(sys.argv[1], sys.argv[1:])"


def nginx_command(folder: Path, http_block: str) -> list[str]:
    paths = " ".join(
        f"{kind}_temp_path {folder}/{kind};"
        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    file = folder / "nginx.conf"
    file.write_text(
        f"daemon off; master_process off; pid {folder}/pid; "
        f"events {{}} http {{ access_log off; {paths} {http_block} }}"
    )
    return ["nginx", "-p", str(folder), "-e", str(folder / "error"), "-c", str(file)]


def caddy_command(folder: Path, site: str) -> list[str]:
    (folder / "Caddyfile").write_text(f"{{\n admin off\n auto_https disable_redirects\n}}\n{site}")
    return ["caddy", "run", "--adapter", "caddyfile", "--config", str(folder / "Caddyfile")]
