"""Runs the commands of README.md with mysql-connector-python."""

import mysql.connector

import protocol
from protocol import CA, PASSWORD, TEXT, USER


def open_connection(host, port, **options):
    if CA:
        options.update(ssl_ca=CA, ssl_verify_cert=True)
    return mysql.connector.connect(
        host=host, port=int(port), user=USER, password=PASSWORD, **options
    )


class Client:
    def probe(self, host, port):
        with open_connection(host, port) as db, db.cursor() as cursor:
            cursor.execute(protocol.PROBE, (TEXT,))
            [row] = cursor.fetchall()
            cursor.execute(protocol.CIPHER)
            [cipher] = cursor.fetchall()
            return protocol.describe(row, cipher, db.server_info)

    def connect(self, host, port):
        self.db = open_connection(host, port, database="app")
        self.prepared = self.db.cursor(prepared=True)

    def debit(self):
        self.prepared.execute(protocol.DEBIT, (USER,))

    def credit(self):
        with self.db.cursor() as cursor:
            cursor.execute(protocol.CREDIT, (USER, TEXT))
        self.db.commit()

    def rollback(self):
        self.db.rollback()


protocol.serve(Client(), mysql.connector.Error)
