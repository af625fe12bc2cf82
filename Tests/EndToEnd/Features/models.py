#!/usr/bin/env python3
"""Calls models from SQL, as users do, with a mock on the loopback. Usage: models.py BINARY [SCENARIO...]"""

import signal
import subprocess
import threading
from pathlib import Path

import psycopg
from model_server import KEY, ModelServer, vector
from support import places
from support.checks import equal, expect
from support.credentials import without_account
from support.hosts import Fleet, Place
from support.places import settle, sql, start
from support.scenarios import run_scenarios
from support.waiting import TIMEOUT
from support.workload import PASSWORD, SINGLE, USER, connect, shop, value


def options(fleet: Fleet, mock: ModelServer) -> list[str]:
    key = Path(fleet.work, "key")
    key.write_text(f"\ufeff{KEY}\r\n")
    openai = f"openai:{mock.url}/v1,key-file={key}"
    models = [f"search={openai},timeout=10m", f"hasty={openai},timeout=1s", f"comprehend=comprehend:{mock.url}"]
    return [f"--model={one}" for one in [*models, f"churn=sagemaker:{mock.url},endpoint=mock"]]


def expect_no_trace(place: Place) -> None:
    """Expects that a hung model has caused no failover, and that its key is in no output."""
    equal(settle(place)["failovers"], [])
    expect(KEY not in place.said("up") + place.ask("status") + Path(place.directory, "cluster.json").read_text(), KEY)


def expect_error(place: Place, statement: str, text: str) -> None:
    output = place.fleet.tool("sql", "--cluster", place.directory, statement, fails=True)
    expect(text in output, output)


def sqlite(binary: str) -> None:
    with Fleet(binary, "sqlite") as fleet, ModelServer() as mock:
        place = start(fleet.place("shop"), *SINGLE, "--readers=1", *options(fleet, mock))
        rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000)"
        sql(place, f"CREATE TABLE t AS {rows} SELECT 'text ' || i AS body, NULL AS vector FROM n", "CREATE TABLE u (v)")
        fill = "UPDATE t SET vector = ml_embed('search', body)"

        mock.answering.clear()
        with subprocess.Popen([binary, "sql", "--cluster", place.directory, fill]) as shell:
            fleet.until("the model is called", lambda: mock.requests)
            sql(place, "INSERT INTO u VALUES (1)")
            shell.send_signal(signal.SIGINT)
        expect(shell.returncode != 0, "the interrupted statement has succeeded")
        expect_error(place, "SELECT ml_embed('hasty', 'a')", "has not replied within")
        mock.answering.set()
        equal(sql(place, "SELECT count(vector) FROM t"), "0")

        mock.requests = 0
        sql(place, fill)
        print(f"SQLite: 10,000 rows in {mock.requests} requests")
        expect(mock.requests <= 45, "too many requests")
        expect_no_trace(place)

        place.kill()
        start(place)
        best = "SELECT body FROM t ORDER BY ml_similarity(vector, ml_embed('search', 'text 7')) DESC, rowid LIMIT 1"
        equal(sql(place, best, endpoint="reader"), "text 7")
        calls = "ml_sentiment('comprehend', 'I love it'), ml_predict('churn', 12, 'a,b'), ml_predict('search', 'hi')"
        equal(sql(place, f"SELECT {calls}"), "POSITIVE|5|HI")
        place.stop()
        expect("unknown option" in place.ask("up", f"--model=m=openai:{mock.url},key=1", fails=True), "it has started")
        start(place, "--model=search=none")
        expect_error(place, "SELECT ml_embed('search', 'a')", "there is no model")


def error_of(connection: psycopg.Connection, statement: str) -> str:
    try:
        connection.execute(statement)
    except psycopg.Error as error:
        return f"{error.sqlstate} {error}"
    return "no error"


def postgresql(binary: str) -> None:
    with Fleet(binary, "postgresql") as fleet, ModelServer() as mock:
        place = shop(fleet, *SINGLE, "--readers=1", *options(fleet, mock))
        table = "CREATE TABLE t AS SELECT 'text ' || i AS body, NULL::real[] AS vector FROM generate_series(1, 10000) i"
        sql(place, "CREATE EXTENSION aws_ml CASCADE", table, f"GRANT ALL ON t TO {USER}")
        client = connect(places.address(place))
        expect(error_of(client, "SELECT aws_ml.embed('search', 'a')").startswith("42501"), "no grant is needed")
        equal(mock.requests, 0)
        for model in ("search", "hasty", "comprehend", "churn"):
            sql(place, f"CREATE ROLE aws_ml_{model}", f"GRANT aws_ml_{model} TO {USER}")
        fill = "CALL aws_ml.fill_embeddings('search', 't', 'body', 'vector')"

        mock.answering.clear()
        errors = []
        waiting = threading.Thread(target=lambda: errors.append(error_of(client, fill)), daemon=True)
        waiting.start()
        fleet.until("the model is called", lambda: mock.requests or errors)
        sql(place, "UPDATE t SET body = body WHERE body = 'text 1'")
        client.cancel()
        waiting.join(TIMEOUT)
        expect(errors and errors[0].startswith("57014"), errors)
        expect("has not replied within" in error_of(client, "SELECT aws_ml.embed('hasty', 'a')"), "no timeout")
        mock.answering.set()

        mock.requests = 0
        client.execute("INSERT INTO t VALUES ('')")
        client.execute(fill)
        print(f"PostgreSQL: 10,000 rows in {mock.requests} requests")
        expect(mock.requests <= 45, "too many requests")
        stored = client.execute("SELECT body, vector FROM t").fetchall()
        equal([row for row in stored if row[1] != vector(row[0] or " ")][:3], [])
        expect_no_trace(place)

        place.ask("failover")
        settle(place)
        for endpoint in ("cluster", "reader"):
            client = connect(places.address(place, endpoint), USER, PASSWORD)
            equal(value(client, "SELECT sentiment FROM aws_comprehend.detect_sentiment('I love it', 'en')"), "POSITIVE")
        equal(value(client, "SELECT aws_sagemaker.invoke_endpoint('churn', NULL, 12, 3.5)"), "5")
        arguments = """'search', 'application/json', 'embedding', '{"inputText": "größer"}'"""
        equal(value(client, f"SELECT aws_bedrock.invoke_model_get_embeddings({arguments})"), vector("größer"))
        equal(value(client, f"SELECT aws_bedrock.invoke_model({arguments})"), "GRÖSSER")
        equal(value(client, "SELECT aws_ml.similarity(ARRAY[1, 0], ARRAY[2, 0])"), 1)


if __name__ == "__main__":
    run_scenarios(sqlite, postgresql, setup=without_account)
