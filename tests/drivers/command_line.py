"""Runs the commands of README.md with `mysql` or `mariadb`.

The arguments are the program and its option for verifying a certificate.
"""

import os
import sys
from subprocess import PIPE, Popen

import protocol
from protocol import CA, PASSWORD, TEXT, USER

PROGRAM, VERIFY = sys.argv[1:]
# These clients cannot bind values. A hexadecimal literal is valid in every SQL mode.
LITERAL = f"_utf8mb4 x'{TEXT.encode().hex()}'"


def start(host, port, *options):
    command = [PROGRAM, "--no-defaults", "-h", host, "-P", port, "-u", USER]
    command += ["--unbuffered", "--raw", "--skip-column-names", *options]
    if CA:
        command += [f"--ssl-ca={CA}", VERIFY]
    env = {**os.environ, "MYSQL_PWD": PASSWORD}
    return Popen(command, env=env, stdin=PIPE, stdout=PIPE, stderr=PIPE, bufsize=0)


def query(process, sql):
    """Returns the only row of `sql`. The client exits at its first error."""
    process.stdin.write(f"{sql};\n".encode())
    line = process.stdout.readline().decode()
    if not line:
        raise ConnectionError(process.stderr.read().decode())
    return line.rstrip("\n").split("\t")


class Client:
    process = None

    def probe(self, host, port):
        with start(host, port) as process:
            row = query(process, protocol.PROBE % LITERAL)
            cipher = query(process, protocol.CIPHER)
            return protocol.describe(row, cipher, query(process, "SELECT @@version"))

    def connect(self, host, port):
        self.close()
        self.process = start(host, port, "--database=app")

    def debit(self):
        query(self.process, f"BEGIN; {protocol.DEBIT % repr(USER)}; SELECT 1")

    def credit(self):
        insert = protocol.CREDIT % (repr(USER), LITERAL)
        query(self.process, f"{insert}; COMMIT; SELECT 1")

    def rollback(self):
        query(self.process, "ROLLBACK; SELECT 1")

    def close(self):
        if self.process:
            self.process.communicate()


client = Client()
protocol.serve(client, ConnectionError)
client.close()
