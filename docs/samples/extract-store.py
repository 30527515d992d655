#!/usr/bin/python3
"""Extracts a backup and the binary logs after it from a Xenon backup store of format 1, without Xenon."""

import argparse
import hashlib
import hmac
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any

import zstandard
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

MARIADB_PREFIX = "6d617269-6164-6200-"


class Store:
    def __init__(self, root: Path, secret: bytes) -> None:
        self.root, self.secret = root, secret
        identity = json.loads((root / "store.json").read_text())
        if identity["format"] != 1:
            sys.exit("the store does not have format 1")
        if identity["key_fingerprint"] != (self.mac(b"fingerprint").hex() if secret else None):
            sys.exit("the key is missing or wrong")

    def mac(self, message: bytes) -> bytes:
        return hmac.digest(self.secret, message, "sha256")

    def names(self, directory: str) -> list[str]:
        return sorted(path.name for path in (self.root / directory).glob("*") if "#" not in path.name)

    def record(self, name: str) -> Any:
        with open(self.root / name, "rb") as file:
            line, checksum = file.readline().rstrip(), file.readline().rstrip()
        if checksum != self.mac(f"record {name}\n".encode() + line).hex().encode():
            sys.exit(f"{name} has a damaged header")
        return json.loads(line)

    def copy(self, name: str, output: IO[bytes]) -> None:
        data, digest = self.record(name)["data"], hashlib.sha256()
        for index in range(data["parts"]):
            part_name = f"{data['prefix']}.{index:08}"
            if index == 0:
                part = (self.root / name).read_bytes().split(b"\n", 2)[2]
            else:
                part = (self.root / part_name).read_bytes()
            if self.secret:
                part = AESGCM(self.mac(f"part {part_name}".encode())).decrypt(part[-12:], part[:-12], None)
            part = zstandard.decompress(part)
            digest.update(part)
            output.write(part)
        if digest.hexdigest() != data["sha256"]:
            sys.exit(f"{name} has damaged data")


def intervals(gtid_set: str) -> Iterator[tuple[str, int, int]]:
    """Yields (source, first, last). MariaDB positions compare by domain, so their source omits the server ID."""
    for item in filter(None, gtid_set.split(",")):
        uuid, *fields = item.split(":")
        source = uuid[:-8] if uuid.startswith(MARIADB_PREFIX) else uuid
        for field in fields:
            if field[0].isdigit():
                numbers = field.split("-")
                yield source, int(numbers[0]), int(numbers[-1])
            else:
                source = f"{uuid}:{field}"


def covers(outer: str, inner: str) -> bool:
    return all(
        any(source == other and low <= first and last <= high for other, low, high in intervals(outer))
        for source, first, last in intervals(inner)
    )


def mariadb_position(gtid_set: str) -> str:
    gtids = []
    for item in gtid_set.split(","):
        if item.startswith(MARIADB_PREFIX):
            digits = item[:36].replace("-", "")
            gtids.append((next(intervals(item))[2], int(digits[16:24], 16), int(digits[24:], 16)))
    return ",".join({domain: f"{domain}-{server}-{last}" for last, domain, server in sorted(gtids)}.values())


def extract_logs(store: Store, history: str, executed: str, directory: Path) -> None:
    directory.mkdir()
    previous = None
    for number in store.names(f"{history}/log"):
        name = f"{history}/log/{number}"
        entry = store.record(name)
        if covers(executed, entry["after"]):
            continue
        if entry["gap"] is not None or not covers(previous or executed, entry["before"]):
            sys.exit(f"the archive has a gap; the extracted logs end before {name}")
        unverified = directory / ".partial"
        with open(unverified, "wb") as file:
            store.copy(name, file)
        unverified.rename(directory / number)
        previous = entry["after"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("store", type=Path, help="the store's directory, or a copy of its bucket")
    parser.add_argument("output", type=Path, help="a new directory")
    parser.add_argument("--key-file", type=Path, help="the key of an encrypted store")
    parser.add_argument("--history", help="a name in STORE/histories; the newest by default")
    parser.add_argument("--backup", help="a name in STORE/HISTORY/backups; the newest by default")
    args = parser.parse_args()

    secret = args.key_file.read_bytes() if args.key_file else b""
    store = Store(args.store, secret.removeprefix(b"\xef\xbb\xbf").strip(b" \t\n\r\f"))
    history = args.history or max(store.names("histories"), key=int, default="1")
    backups = store.names(f"{history}/backups") or sys.exit(f"history {history} has no backup")
    backup = f"{history}/backups/{args.backup or backups[-1]}"
    executed = store.record(backup)["executed"]
    args.output.mkdir(mode=0o700)
    with subprocess.Popen(["tar", "-xif", "-", "--no-overwrite-dir", "-C", args.output], stdin=subprocess.PIPE) as tar:
        assert tar.stdin is not None
        store.copy(backup, tar.stdin)
    if tar.returncode != 0:
        sys.exit(f"tar could not unpack {backup}")
    (args.output / "position").write_text(f"{mariadb_position(executed) or executed}\n")
    extract_logs(store, history, executed, args.output / "log")


if __name__ == "__main__":
    main()
