"""Prints a member's flags for a shell script, one per line."""

import argparse
from pathlib import Path

from launch.certs import Pair
from launch.flags import member_flags, tls_flags


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m launch", description=__doc__)
    for name in ("name", "data_dir", "client_url", "peer_url"):
        parser.add_argument(name)
    parser.add_argument("cluster", help="NAME=PEER_URL of each member, separated by commas")
    parser.add_argument("--state", choices=("new", "existing"), default="new")
    parser.add_argument("--token")
    parser.add_argument("--tls", type=Path, help="directory with ca.pem, and .pem and .key files for server and peer")
    args = parser.parse_args()
    flags = member_flags(args.name, args.data_dir, args.client_url, args.peer_url, cluster=args.cluster,
                         state=args.state, token=args.token)
    if args.tls:
        server, peer = (Pair(args.tls / f"{name}.pem", args.tls / f"{name}.key") for name in ("server", "peer"))
        flags += tls_flags(server, args.tls / "ca.pem", peer)
    print(*flags, sep="\n")


if __name__ == "__main__":
    main()
