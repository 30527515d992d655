"""Runs the commands of README.md with SQLAlchemy's default pool over PyMySQL."""

from sqlalchemy import URL, create_engine
from sqlalchemy.exc import SQLAlchemyError

import protocol
from protocol import CA, PASSWORD, TEXT, USER


def open_engine(host, port, schema=None):
    query = {"ssl_ca": CA} if CA else {}
    return create_engine(
        URL.create("mysql+pymysql", USER, PASSWORD, host, int(port), schema, query)
    )


class Client:
    def probe(self, host, port):
        engine = open_engine(host, port)
        with engine.connect() as db:
            row = db.exec_driver_sql(protocol.PROBE, (TEXT,)).one()
            cipher = db.exec_driver_sql(protocol.CIPHER).one()
        engine.dispose()
        return protocol.describe(row, cipher, engine.dialect.server_version_info)

    def connect(self, host, port):
        self.engine = open_engine(host, port, "app")

    def debit(self):
        self.db = self.engine.connect()
        self.db.exec_driver_sql(protocol.DEBIT, (USER,))

    def credit(self):
        self.db.exec_driver_sql(protocol.CREDIT, (USER, TEXT))
        self.db.commit()
        self.db.close()

    def rollback(self):
        self.db.rollback()
        self.db.close()


protocol.serve(Client(), SQLAlchemyError)
