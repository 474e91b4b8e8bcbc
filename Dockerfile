# One image for the agents and the orchestrator. See docs/guides/deploy.md.

FROM python:3.15-slim AS libraries

# Only large simulations gain from compiling. An empty value builds the image several minutes sooner.
ARG COMPILE=yes
RUN apt-get update && apt-get install --yes --no-install-recommends binutils ${COMPILE:+gcc libc6-dev} && rm -rf /var/lib/apt/lists/*
WORKDIR /build
COPY constraints.txt pyproject.toml setup.cfg setup.py backend.py ./
COPY priomon_core/__init__.py priomon_core/
ARG PIP_INDEX_URL
RUN python -m venv --without-pip /opt/priomon \
 && python -m pip --python /opt/priomon/bin/python install --no-cache-dir --no-compile --constraint constraints.txt '.[sim]'
# Remove files that are not needed at run time. Do not strip *.libs: that breaks libraries that were
# patched for the wheel.
RUN cd /opt/priomon/lib/python3.15/site-packages \
 && rm -r pip pip-*.dist-info priomon_core Cython cython* setuptools* _distutils_hack distutils-precedence.pth \
 && find . -depth -type d -name tests -exec rm -r {} + \
 && find . -type f -regex '.*\.\(a\|c\|cpp\|h\|hpp\|pxd\|pyi\|pyx\)' -delete \
 && find . -type f -name '*.so*' -not -path '*.libs/*' -exec strip --strip-unneeded {} +
COPY LICENSE ./
COPY priomon priomon
COPY priomon_core priomon_core
COPY priomon_lab priomon_lab
COPY priomon_monitor priomon_monitor
COPY priomon_node priomon_node
COPY priomon_results priomon_results
COPY priomon_sim priomon_sim
RUN [ -z "$COMPILE" ] || { python -m pip install --no-cache-dir --constraint constraints.txt cython setuptools \
 && PYTHONPATH=/opt/priomon/lib/python3.15/site-packages python -m priomon_sim compile \
 && find . -name __pycache__ -prune -exec rm -r {} +; }

# Compose builds only this stage and mounts the scenarios, so that editing one rebuilds nothing.
FROM python:3.15-slim AS program

ENV PATH=/opt/priomon/bin:$PATH \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONPATH=/priomon \
    PYTHONUNBUFFERED=1 \
    MPLCONFIGDIR=/var/cache/priomon \
    XDG_CONFIG_HOME=/etc \
    XDG_STATE_HOME=/var/lib
# Create the mount points, because a new volume inherits the owner of its folder.
RUN useradd --uid 10001 priomon \
 && mkdir --mode 777 /var/cache/priomon \
 && install --directory --owner priomon /etc/priomon /var/lib/priomon
WORKDIR /priomon
COPY --from=libraries /opt/priomon /opt/priomon
COPY --from=libraries /build .
# A short run checks that nothing is missing, and fills matplotlib's font cache.
# The file .image tells the simulator that it cannot be compiled here.
RUN touch .image && mkdir /tmp/quick && echo '{nodes: 5, duration: 20 s, workload: {kind: synthetic}}' > /tmp/quick/quick.yaml \
 && python -m priomon_sim /tmp/quick/quick.yaml --output /tmp/quick --quiet \
 && rm -r /tmp/quick && chmod -R a+rwX /var/cache/priomon
# Keep the bytecode of the health check, and of all that an agent loads, also for experiments.
# Without it, each start takes several times as long and 2 MB more.
RUN export PYTHONDONTWRITEBYTECODE= && ! priomon healthcheck 2>/dev/null \
 && python -c "import encodings.ascii, priomon_lab.__main__, priomon_lab.cli.fork_server as server; server.load_agent_code()"

USER 10001
EXPOSE 7946/udp 7947
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=30s --timeout=5s --retries=3 CMD ["priomon", "healthcheck"]
ENTRYPOINT ["priomon"]
CMD ["up"]

FROM program
COPY scenarios scenarios
