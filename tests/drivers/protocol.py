"""The settings and the command loop of README.md, for the Python programs."""

import os
import sys

USER = os.environ["DB_USER"]
PASSWORD = os.environ["DB_PASSWORD"]
TEXT = os.environ["DB_TEXT"]
CA = os.environ.get("DB_CA")

PROBE = "SELECT %s, @@collation_connection, body FROM app.documents"
CIPHER = "SHOW STATUS LIKE 'Ssl_cipher'"
DEBIT = "INSERT INTO debits (client) VALUES (%s)"
CREDIT = "INSERT INTO credits (client, memo) VALUES (%s, %s)"


def describe(row, cipher, version):
    """Returns the result of `probe` for the rows of PROBE and CIPHER."""
    return f"{row[0]};{'tls' if cipher[1] else 'plain'};{version};{row[1]};{row[2]!r}"


def serve(client, driver_error):
    """Calls the method of `client` that each input line names."""
    for line in sys.stdin:
        command, *words = line.split()
        try:
            print("ok", getattr(client, command)(*words) or "", flush=True)
        except driver_error as error:
            print("error", *str(error).split(), flush=True)
