# The image of the development container and of both GitHub workflows. It has not been built yet.
# Belongs here: programs that the Makefile and the tests expect to find. Never here: what they install themselves.
FROM swift:6.3.1-bookworm

# apt's lists are kept, because the scripts that download Debian packages read the mirror's address from them.
RUN apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends \
    ca-certificates curl e2fsprogs iproute2 libfuse3-dev make procps python3 python3-venv valgrind xz-utils

# `make release-check` installs programs from conda-forge.
COPY --from=mambaorg/micromamba:2.9.0 /bin/micromamba /usr/local/bin/

# The mounted checkout belongs to the host's user, and the tests run as root.
RUN git config --system safe.directory '*'
